package appliance

import (
	"context"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/config"
	"skep/admin/engine/swarmstate"
	"skep/appliance/hostos"
	"skep/appliance/logstream"
	"skep/appliance/nodefile/apply"
	"skep/appliance/volumehost"
	"skep/exec/builder"
	"skep/exec/cdi"
	"skep/exec/containers"
	"skep/exec/containers/fileaccess"
	"skep/exec/dockerpath"
	"skep/exec/embedded"
	"skep/exec/logs"
	"skep/exec/shim"
	"skep/exec/tasks"
	"skep/net/link"
	"skep/store/devicespec"
)

// install installs the program that starts containers: the small one embedded in this
// binary, or else the binary itself.
func (n *node) install(context.Context) (err error) {
	var program shim.Program = shim.Self{}
	if p, ok := embedded.Find(); ok {
		program = p
	}
	n.exe, n.exeReady, err = shim.Install(n.dir.Join("bin"), Version, program)
	return err
}

// installEarly does not leave the installation to the first container: the disk may be full by then.
func (n *node) installEarly(ctx context.Context) error {
	n.network.Kernel() // a node with one processor answers first
	if err := n.exeReady(); err != nil {
		n.logger.WarnContext(ctx, "could not install the program that starts containers", "err", err)
	}
	return nil
}

func (n *node) openContainers(ctx context.Context) (err error) {
	n.standalone = newAttachmentClient(attachmentConfig{Managers: n.membership, Logger: n.logger.With("part", "standalone")})
	defaults, defaultsErr := apply.ContainerDefaults(n.cfg)
	n.flaws.Note(ctx, "containers.ulimits", defaultsErr)
	n.keptLogs = logs.NewKept(n.dir.Join("task-logs"), n.logger.With("part", "logs"))
	n.containers, err = containers.Open(ctx, containers.Config{
		Dir:                   n.dir.Join("containers"),
		RunDir:                n.dir.Join("run"),
		Exe:                   n.exe,
		ExeReady:              n.exeReady,
		CgroupParent:          n.dir.Cgroup(),
		Images:                n.images,
		Admit:                 n.transfers.Admit,
		Networks:              n.network.Plane,
		LocalNetworks:         n.network.Own,
		StandaloneAttachments: n.standalone,
		Volumes:               n.volumes,
		Sealer:                n.keys.Keyring(),
		Defaults:              defaults,
		CDIDirs:               cdi.Dirs(),
		DockerPaths:           dockerPaths(n),
		TakeLog:               n.keptLogs.Take,
		Publish:               n.journal.Publish,
		Deadline:              leasesOf(n).Deadline,
		ExecIDSuffix:          func() string { return swarmstate.NodeTag(n.membership.NodeID()) },
		Started:               n.network.Keeper.MayBeNeeded,
		Logger:                n.logger.With("part", "containers"),
	})
	if err != nil {
		return err
	}
	n.tasks = &tasks.Executor{
		Containers:    n.containers,
		Images:        n.pulls.ForTasks(n.images, n.transfers),
		Logs:          n.containers,
		Folders:       &fileaccess.Files{Volumes: n.volumes},
		CheckDisk:     n.volumes.CheckDisk,
		KeptLog:       n.keptLogs.Read,
		WasStopped:    n.containers.WasStopped,
		InspectAtRest: n.containers.InspectAtRest,
		IsAwaited:     n.containers.IsAwaited,
		Resources:     n.host.GenericResources(),
		Devices:       func() devicespec.Inventory { return cdi.Read(cdi.Dirs()).Inventory },
		Within:        link.Within,
		LeadMesh:      n.network.mesh.LeadTo,
		Confined:      n.membership.Rehearsal,
		Description: func(context.Context) (swarm.NodeDescription, error) {
			return n.disks.Describe(n.host.Describe(n.membership.TLSInfo())), nil
		},
		Logger: n.logger.With("part", "tasks"),
	}
	n.host.OnNewDevices(func() { describeAgain(n) })
	n.volumeHost = volumehost.New(volumehost.Config{
		Volumes: n.volumes, Containers: n.containers, Tasks: n.tasks, Pull: imageFetcher(n), Room: n.room,
		Leases: leasesOf(n), NeedsKeeper: n.network.Keeper.MayBeNeeded,
		Fence:  n.containers.Fence,
		Logger: n.logger.With("part", "volumes"),
	})
	n.maintenance = &hostos.Maintenance{Swarm: n.membership, Containers: n.containers, Volumes: n.volumeHost, HasAddress: n.network.Floating.Assigned, Logger: n.logger}
	n.logs = logstream.NewServer(n.tasks, n.logger.With("part", "logs"))
	return nil
}

func (n *node) openBuilder(ctx context.Context) error {
	n.builder = builder.Open(ctx, builder.Config{
		Dir: n.dir.Join("build"), Images: n.images, Puller: n.transfers, Containers: n.containers, Room: n.room,
		Logger: n.logger.With("part", "build"),
	})
	return nil
}

// dockerPaths returns what a node mounts in place of Docker's socket and volumes.
func dockerPaths(n *node) dockerpath.Node {
	paths := dockerpath.Node{Volumes: n.dir.Join("volumes"), HasVolume: n.volumes.IsDirectory}
	if i := slices.IndexFunc(n.cfg.Admin.Listen, func(l config.Listener) bool { return l.Network == "unix" }); i >= 0 {
		paths.Socket = n.cfg.Admin.Listen[i].Address
	}
	return paths
}
