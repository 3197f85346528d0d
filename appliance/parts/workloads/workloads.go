// Package workloads is the part of a node that runs containers and builds, and keeps their volumes and logs.
package workloads

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/config"
	"skep/admin/engine/eventlog"
	"skep/admin/engine/swarmstate"
	"skep/appliance/hostos"
	"skep/appliance/logstream"
	"skep/appliance/nodefile/apply"
	"skep/appliance/parts"
	"skep/appliance/parts/imagestore"
	"skep/appliance/parts/machine"
	"skep/appliance/parts/member"
	"skep/appliance/parts/network"
	"skep/appliance/standalone"
	"skep/appliance/status"
	"skep/appliance/volumehost"
	"skep/appliance/wire/volumerpc"
	"skep/exec/builder"
	"skep/exec/cdi"
	"skep/exec/containers"
	"skep/exec/containers/fileaccess"
	"skep/exec/containers/stats"
	"skep/exec/dockerpath"
	"skep/exec/embedded"
	"skep/exec/images"
	"skep/exec/logs"
	"skep/exec/reexec"
	"skep/exec/shim"
	"skep/exec/tasks"
	"skep/exec/volumes"
	"skep/net/link"
	"skep/store/devicespec"
	"skep/store/labelspec"
	"skep/store/object"
)

// Workloads has the parts that run containers, and keep their volumes and logs.
type Workloads struct {
	machine *machine.Machine
	member  *member.Member
	network *network.Network
	images  *imagestore.Images
	journal *eventlog.Journal
	// publish takes the events of containers.
	publish func(events.Message)
	// exited takes the last counters of a container. It may be nil.
	exited func(stats.Usage)
	logger *slog.Logger

	exe         string // path of the program that starts containers
	exeReady    func() error
	Volumes     *volumes.Store
	standalone  *standalone.Client
	KeptLogs    *logs.Kept
	Containers  *containers.Engine
	Tasks       *tasks.Executor
	VolumeHost  *volumehost.Host
	Maintenance *hostos.Maintenance
	Logs        *logstream.Server
	Builder     *builder.Builder
}

// New returns the part that runs containers, which is not open yet. It tells the networks and the images
// which containers use them.
func New(m *machine.Machine, mb *member.Member, net *network.Network, img *imagestore.Images, journal *eventlog.Journal, logger *slog.Logger) *Workloads {
	w := &Workloads{machine: m, member: mb, network: net, images: img, journal: journal, publish: journal.Publish, logger: logger}
	net.ContainerName, img.InUse = w.containerName, w.usersOf
	return w
}

// Observe passes the events of containers to observe too, and their last counters to exited, which may be nil. It must
// be called before the containers are opened.
func (w *Workloads) Observe(observe func(events.Message), exited func(stats.Usage)) {
	w.exited = exited
	w.publish = func(m events.Message) {
		w.journal.Publish(m)
		observe(m)
	}
}

// Loops returns the loops of the open part.
func (w *Workloads) Loops() []parts.Loop {
	return []parts.Loop{
		parts.NewLoop("containers", w.Containers.Run),
		parts.NewLoop("runtime program", w.installEarly),
		parts.NewLoop("builder", w.Builder.Run),
		parts.NewLoop("logs of ended tasks", w.KeptLogs.Run),
		parts.NewLoop("standalone", w.standalone.Run),
		parts.NewLoop("maintenance", w.endMaintenance), // undoes the drain from before a reboot
	}
}

// Close ends the snapshots that are being taken. Containers keep running.
func (w *Workloads) Close() {
	if w.VolumeHost != nil {
		w.VolumeHost.Stop()
	}
}

// Install installs the program that starts containers: the small one embedded in this
// binary, or else the binary itself.
func (w *Workloads) Install(ctx context.Context) (err error) {
	// The node still starts, because it can serve as a manager.
	if err := errors.Join(reexec.CheckKernel(), reexec.CheckBuild()); err != nil {
		w.logger.ErrorContext(ctx, "this node cannot start containers", "err", err)
	}
	var program shim.Program = shim.Self{}
	if p, ok := embedded.Find(); ok {
		program = p
	}
	w.exe, w.exeReady, err = shim.Install(w.machine.Dir.Join("bin"), w.machine.Build.Version, program)
	return err
}

// installEarly does not leave the installation to the first container: the disk may be full by then.
func (w *Workloads) installEarly(ctx context.Context) error {
	w.network.Kernel() // a node with one processor answers first
	if err := w.exeReady(); err != nil {
		w.logger.WarnContext(ctx, "could not install the binary that starts containers", "err", err)
	}
	return nil
}

// OpenVolumes opens the store of volumes.
func (w *Workloads) OpenVolumes(context.Context) (err error) {
	w.Volumes, err = volumes.Open(volumes.Config{
		Dir: w.machine.Dir.Join("volumes"), Publish: w.journal.Publish, InSwarm: w.member.InSwarm, Node: w.machine.Host.Name, Rehearsal: w.member.Membership.Rehearsal,
		Lapsed: w.closedToWriters, Pinned: volumehost.Pinned, CheckDisk: w.machine.Disks.Expected.Check, Logger: w.logger.With("part", "volumes"),
	})
	return err
}

// OpenContainers opens the containers, and what runs them as tasks and copies their volumes.
func (w *Workloads) OpenContainers(ctx context.Context) (err error) {
	w.standalone = standalone.NewClient(w.member.Membership, w.logger.With("part", "standalone"))
	defaults, defaultsErr := apply.ContainerDefaults(w.machine.Config)
	w.machine.Flaws.Note(ctx, "containers.ulimits", defaultsErr)
	w.KeptLogs = logs.NewKept(w.machine.Dir.Join("task-logs"), w.logger.With("part", "logs"))
	w.Containers, err = containers.Open(ctx, containers.Config{
		Dir:                   w.machine.Dir.Join("containers"),
		RunDir:                w.machine.Dir.Join("run"),
		Exe:                   w.exe,
		ExeReady:              w.exeReady,
		CgroupParent:          w.machine.Dir.Cgroup(),
		Images:                w.images.Store,
		Admit:                 w.images.Transfers.Admit,
		Networks:              w.network.Plane,
		LocalNetworks:         w.network.Own,
		StandaloneAttachments: w.standalone,
		Volumes:               w.Volumes,
		Sealer:                w.member.Keys.Keyring(),
		Defaults:              defaults,
		CDIDirs:               cdi.Dirs(),
		DockerPaths:           w.DockerPaths(),
		Within:                link.Within,
		TakeLog:               w.KeptLogs.Take,
		Publish:               w.publish,
		Exited:                w.exited,
		Deadline:              w.machine.Leases().Deadline,
		ExecIDSuffix:          func() string { return swarmstate.NodeTag(w.member.Membership.NodeID()) },
		Started:               w.network.Keeper.MayBeNeeded,
		Logger:                w.logger.With("part", "containers"),
	})
	if err != nil {
		return err
	}
	w.Tasks = &tasks.Executor{
		Containers:      w.Containers,
		Images:          w.images.Pulls.ForTasks(w.images.Store, w.images.Transfers),
		Logs:            w.Containers,
		Folders:         &fileaccess.Files{Volumes: w.Volumes},
		CheckDisk:       w.Volumes.CheckDisk,
		KeptLog:         w.KeptLogs.Read,
		WasStopped:      w.Containers.WasStopped,
		InspectAtRest:   w.Containers.InspectAtRest,
		PostStart:       w.Containers.PostStart,
		IsAwaited:       w.Containers.IsAwaited,
		Resources:       w.machine.Host.GenericResources(),
		Devices:         func() devicespec.Inventory { return cdi.Read(cdi.Dirs()).Inventory },
		Within:          link.Within,
		Unreached:       w.unreachedNetwork,
		LeadMesh:        w.network.Mesh.LeadTo,
		Confined:        w.member.Membership.Rehearsal,
		DeclaredVolumes: w.images.Store.DeclaredVolumes,
		Description: func(context.Context) (swarm.NodeDescription, error) {
			d := w.machine.Disks.Describe(w.machine.Describe(w.member.Membership.TLSInfo()))
			if w.machine.Links.WithoutIPv4() {
				d.Engine.Labels[labelspec.IPv6Only] = "true"
			}
			if nodes := w.network.Plane.SilentNodes(); nodes != "" {
				d.Engine.Labels[labelspec.Unreached] = nodes
			}
			return d, nil
		},
		Logger: w.logger.With("part", "tasks"),
	}
	w.machine.Host.OnNewDevices(w.member.RefreshDescription)
	var paths status.HostPaths
	w.VolumeHost = volumehost.New(volumehost.Config{
		Stat: func(ctx context.Context, source string) volumerpc.PathKind {
			return volumehost.PathKind(ctx, &paths, source, w.DockerPaths().Source)
		},
		Volumes: w.Volumes, Containers: w.Containers, Tasks: w.Tasks, Pull: w.images.Fetch, Room: w.machine.Room,
		Leases: w.machine.Leases(), NeedsKeeper: w.network.Keeper.MayBeNeeded,
		Fence:  w.Containers.Fence,
		Logger: w.logger.With("part", "volumes"),
	})
	w.Maintenance = &hostos.Maintenance{
		Swarm: w.member.Membership, Containers: w.Containers, Volumes: w.VolumeHost, HasAddress: w.network.Floating.Assigned,
		RebootMark: w.machine.Dir.RebootMark(), Logger: w.logger,
	}
	w.Logs = logstream.NewServer(w.Tasks, w.logger.With("part", "logs"))
	return nil
}

// unreachedNetwork is for [tasks.Executor.Unreached]. A manager passes: if it gets no answer from a worker, the
// scheduler blames the worker, and the service must be able to move away from there.
func (w *Workloads) unreachedNetwork(ctx context.Context, container string) string {
	if w.member.Membership.IsManager(w.member.Membership.NodeID()) {
		return ""
	}
	return w.network.Plane.UnreachedNetwork(ctx, container)
}

// OpenBuilder opens the builder of images.
func (w *Workloads) OpenBuilder(ctx context.Context) error {
	w.Builder = builder.Open(ctx, builder.Config{
		Dir: w.machine.Dir.Join("build"), Images: w.images.Store, Puller: w.images.Transfers, Containers: w.Containers, Room: w.machine.Room,
		Logger: w.logger.With("part", "build"),
	})
	return nil
}

// DockerPaths returns what a node mounts in place of Docker's socket and volumes.
func (w *Workloads) DockerPaths() dockerpath.Node {
	paths := dockerpath.Node{Volumes: w.machine.Dir.Join("volumes"), HasVolume: w.Volumes.IsDirectory}
	if i := slices.IndexFunc(w.machine.Config.Admin.Listen, func(l config.Listener) bool { return l.Network == "unix" }); i >= 0 {
		paths.Socket = w.machine.Config.Admin.Listen[i].Address
	}
	return paths
}

// usersOf returns the containers that keep an image from being removed.
func (w *Workloads) usersOf(imageID string) []images.User {
	if w.Containers == nil {
		return nil
	}
	return w.Containers.ImageUsers(imageID)
}

// containerName returns a container's name for the network. The network opens before the
// containers.
func (w *Workloads) containerName(ctx context.Context, id string) string {
	if w.Containers == nil {
		return ""
	}
	c, err := w.Containers.Inspect(ctx, id, false)
	if err != nil {
		return ""
	}
	return strings.TrimPrefix(c.Name, "/")
}

// HasVolume reports whether the node has a volume of that name.
func (w *Workloads) HasVolume(ctx context.Context, name string) bool {
	_, err := w.Volumes.Inspect(ctx, name)
	return !errdefs.IsNotFound(err)
}

// MemoryLimit returns -1 for a container that has been removed.
func (w *Workloads) MemoryLimit(ctx context.Context, id string) int64 {
	c, err := w.Containers.Inspect(ctx, id, false)
	if err != nil {
		return -1
	}
	return c.HostConfig.Memory
}

// LeaveSwarm is called when the node leaves its swarm. It takes the containers out of the
// swarm, and ends the node's leases, which belong to that swarm.
func (w *Workloads) LeaveSwarm(ctx context.Context) {
	w.Containers.LeaveSwarm(ctx)
	if err := w.machine.Leases().Clear(); err != nil {
		w.logger.WarnContext(ctx, "could not release this node's volume leases", "err", err)
	}
	if err := w.Volumes.NoteDeparture(); err != nil {
		w.logger.WarnContext(ctx, "could not record which volumes have their latest data on this node", "err", err)
	}
}

// ReleaseHomes is called when the node has created a new swarm. It turns the former swarm's volumes into local ones.
func (w *Workloads) ReleaseHomes(ctx context.Context) {
	if err := w.Volumes.ReleaseHomes(object.IsAnonymousName); err != nil {
		w.logger.WarnContext(ctx, "could not convert the former swarm's volumes to local volumes, so they are set aside", "err", err)
	}
}

// closedToWriters says whether nothing may begin to write to a swarm volume.
func (w *Workloads) closedToWriters(id string) bool {
	return w.machine.Leases().Lapsed(id) || w.VolumeHost != nil && w.VolumeHost.ShutsDown()
}

// endMaintenance tells the managers that the node is back. A node on the OS image or under systemd drains itself
// before its machine reboots, and this undoes that drain.
func (w *Workloads) endMaintenance(ctx context.Context) error {
	if w.machine.System == nil && !w.machine.Shutdown.UnderSystemd() {
		return nil
	}
	w.machine.Shutdown.SetNode(w.Maintenance)
	return w.Maintenance.End(ctx)
}
