package appliance

import (
	"context"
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
)

// workloads has the parts that run containers, and keep their volumes and logs.
type workloads struct {
	machine *machine
	member  *member
	network *netStack
	images  *imageParts
	journal *eventlog.Journal
	// publish takes the events of containers.
	publish func(events.Message)
	// exited takes the last counters of a container. It may be nil.
	exited func(stats.Usage)
	logger *slog.Logger

	exe         string // path of the program that starts containers
	exeReady    func() error
	volumes     *volumes.Store
	standalone  *attachmentClient
	keptLogs    *logs.Kept
	containers  *containers.Engine
	tasks       *tasks.Executor
	volumeHost  *volumehost.Host
	maintenance *hostos.Maintenance
	logs        *logstream.Server
	builder     *builder.Builder
}

// install installs the program that starts containers: the small one embedded in this
// binary, or else the binary itself.
func (w *workloads) install(ctx context.Context) (err error) {
	// The node still starts, because it can serve as a manager.
	if err := reexec.CheckBuild(); err != nil {
		w.logger.ErrorContext(ctx, "this node cannot start containers", "err", err)
	}
	var program shim.Program = shim.Self{}
	if p, ok := embedded.Find(); ok {
		program = p
	}
	w.exe, w.exeReady, err = shim.Install(w.machine.dir.Join("bin"), Version, program)
	return err
}

// installEarly does not leave the installation to the first container: the disk may be full by then.
func (w *workloads) installEarly(ctx context.Context) error {
	w.network.Kernel() // a node with one processor answers first
	if err := w.exeReady(); err != nil {
		w.logger.WarnContext(ctx, "could not install the binary that starts containers", "err", err)
	}
	return nil
}

func (w *workloads) openVolumes(context.Context) (err error) {
	w.volumes, err = volumes.Open(volumes.Config{
		Dir: w.machine.dir.Join("volumes"), Publish: w.journal.Publish, InSwarm: w.member.inSwarm, Node: w.machine.host.Name, Rehearsal: w.member.membership.Rehearsal,
		Lapsed: w.closedToWriters, Pinned: volumehost.Pinned, CheckDisk: w.machine.disks.Expected.Check, Logger: w.logger.With("part", "volumes"),
	})
	return err
}

func (w *workloads) openContainers(ctx context.Context) (err error) {
	w.standalone = newAttachmentClient(w.member.membership, w.logger.With("part", "standalone"))
	defaults, defaultsErr := apply.ContainerDefaults(w.machine.cfg)
	w.machine.flaws.Note(ctx, "containers.ulimits", defaultsErr)
	w.keptLogs = logs.NewKept(w.machine.dir.Join("task-logs"), w.logger.With("part", "logs"))
	w.containers, err = containers.Open(ctx, containers.Config{
		Dir:                   w.machine.dir.Join("containers"),
		RunDir:                w.machine.dir.Join("run"),
		Exe:                   w.exe,
		ExeReady:              w.exeReady,
		CgroupParent:          w.machine.dir.Cgroup(),
		Images:                w.images.store,
		Admit:                 w.images.transfers.Admit,
		Networks:              w.network.Plane,
		LocalNetworks:         w.network.Own,
		StandaloneAttachments: w.standalone,
		Volumes:               w.volumes,
		Sealer:                w.member.keys.Keyring(),
		Defaults:              defaults,
		CDIDirs:               cdi.Dirs(),
		DockerPaths:           w.dockerPaths(),
		Within:                link.Within,
		TakeLog:               w.keptLogs.Take,
		Publish:               w.publish,
		Exited:                w.exited,
		Deadline:              w.machine.leases().Deadline,
		ExecIDSuffix:          func() string { return swarmstate.NodeTag(w.member.membership.NodeID()) },
		Started:               w.network.Keeper.MayBeNeeded,
		Logger:                w.logger.With("part", "containers"),
	})
	if err != nil {
		return err
	}
	w.tasks = &tasks.Executor{
		Containers:    w.containers,
		Images:        w.images.pulls.ForTasks(w.images.store, w.images.transfers),
		Logs:          w.containers,
		Folders:       &fileaccess.Files{Volumes: w.volumes},
		CheckDisk:     w.volumes.CheckDisk,
		KeptLog:       w.keptLogs.Read,
		WasStopped:    w.containers.WasStopped,
		InspectAtRest: w.containers.InspectAtRest,
		IsAwaited:     w.containers.IsAwaited,
		Resources:     w.machine.host.GenericResources(),
		Devices:       func() devicespec.Inventory { return cdi.Read(cdi.Dirs()).Inventory },
		Within:        link.Within,
		Unreached:     w.unreachedNetwork,
		LeadMesh:      w.network.mesh.LeadTo,
		Confined:      w.member.membership.Rehearsal,
		Description: func(context.Context) (swarm.NodeDescription, error) {
			d := w.machine.disks.Describe(w.machine.describe(w.member.membership.TLSInfo()))
			if w.machine.links.withoutIPv4() {
				d.Engine.Labels[labelspec.IPv6Only] = "true"
			}
			if nodes := w.network.Plane.SilentNodes(); nodes != "" {
				d.Engine.Labels[labelspec.Unreached] = nodes
			}
			return d, nil
		},
		Logger: w.logger.With("part", "tasks"),
	}
	w.machine.host.OnNewDevices(w.member.refreshDescription)
	var paths status.HostPaths
	w.volumeHost = volumehost.New(volumehost.Config{
		Stat: func(ctx context.Context, source string) volumerpc.PathKind {
			return volumehost.PathKind(ctx, &paths, source, w.dockerPaths().Source)
		},
		Volumes: w.volumes, Containers: w.containers, Tasks: w.tasks, Pull: w.images.fetch, Room: w.machine.room,
		Leases: w.machine.leases(), NeedsKeeper: w.network.Keeper.MayBeNeeded,
		Fence:  w.containers.Fence,
		Logger: w.logger.With("part", "volumes"),
	})
	w.maintenance = &hostos.Maintenance{
		Swarm: w.member.membership, Containers: w.containers, Volumes: w.volumeHost, HasAddress: w.network.Floating.Assigned,
		RebootMark: w.machine.dir.RebootMark(), Logger: w.logger,
	}
	w.logs = logstream.NewServer(w.tasks, w.logger.With("part", "logs"))
	return nil
}

// unreachedNetwork is for [tasks.Executor.Unreached]. A manager passes: if it gets no answer from a worker, the
// scheduler blames the worker, and the service must be able to move away from there.
func (w *workloads) unreachedNetwork(ctx context.Context, container string) string {
	if w.member.membership.IsManager(w.member.membership.NodeID()) {
		return ""
	}
	return w.network.Plane.UnreachedNetwork(ctx, container)
}

func (w *workloads) openBuilder(ctx context.Context) error {
	w.builder = builder.Open(ctx, builder.Config{
		Dir: w.machine.dir.Join("build"), Images: w.images.store, Puller: w.images.transfers, Containers: w.containers, Room: w.machine.room,
		Logger: w.logger.With("part", "build"),
	})
	return nil
}

// dockerPaths returns what a node mounts in place of Docker's socket and volumes.
func (w *workloads) dockerPaths() dockerpath.Node {
	paths := dockerpath.Node{Volumes: w.machine.dir.Join("volumes"), HasVolume: w.volumes.IsDirectory}
	if i := slices.IndexFunc(w.machine.cfg.Admin.Listen, func(l config.Listener) bool { return l.Network == "unix" }); i >= 0 {
		paths.Socket = w.machine.cfg.Admin.Listen[i].Address
	}
	return paths
}

// usersOf returns the containers that keep an image from being removed.
func (w *workloads) usersOf(imageID string) []images.User {
	if w.containers == nil {
		return nil
	}
	return w.containers.ImageUsers(imageID)
}

// containerName returns a container's name for the network. The network opens before the
// containers.
func (w *workloads) containerName(ctx context.Context, id string) string {
	if w.containers == nil {
		return ""
	}
	c, err := w.containers.Inspect(ctx, id, false)
	if err != nil {
		return ""
	}
	return strings.TrimPrefix(c.Name, "/")
}

func (w *workloads) hasVolume(ctx context.Context, name string) bool {
	_, err := w.volumes.Inspect(ctx, name)
	return !errdefs.IsNotFound(err)
}

// memoryLimit returns -1 for a container that has been removed.
func (w *workloads) memoryLimit(ctx context.Context, id string) int64 {
	c, err := w.containers.Inspect(ctx, id, false)
	if err != nil {
		return -1
	}
	return c.HostConfig.Memory
}
