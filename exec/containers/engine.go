package containers

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/crashes"
	"skep/exec/containers/execs"
	"skep/exec/containers/fileaccess"
	"skep/exec/containers/launch"
	"skep/exec/containers/netconf"
	"skep/exec/containers/procs"
	"skep/exec/containers/record"
	"skep/exec/containers/stats"
	"skep/exec/dockerpath"
	"skep/exec/images"
	"skep/exec/logs"
	"skep/exec/reexec"
	"skep/exec/runspec"
	"skep/exec/shim"
	"skep/exec/volumes"
	"skep/net/endpoint"
	"skep/store/labelspec"
)

// Images gives containers their root file systems.
type Images interface {
	Rootfs(ctx context.Context, ref string) (images.Rootfs, error)
}

// Config is what an Engine needs. All of it is required unless it says otherwise.
type Config struct {
	// Dir has a directory per container: sealed configuration, log, and writable layer.
	// RunDir has the files that are void after a reboot, in "containers",
	// "libcontainer", "crashes" and "unsaved"; it belongs on a tmpfs.
	Dir, RunDir string
	// Exe is the program that shims run from. ExeReady, if it is not nil, is called before each
	// use. See shim.Install.
	Exe      string
	ExeReady func() error
	// CgroupParent is the absolute path of the cgroup that holds all containers.
	CgroupParent string
	Images       Images
	Networks     netconf.Networks
	// LocalNetworks may be nil: then the node has only the default bridge.
	LocalNetworks netconf.LocalNetworks
	// StandaloneAttachments attaches standalone containers to networks of the swarm; nil
	// means that the node is never in one.
	StandaloneAttachments netconf.StandaloneAttachments
	Volumes               *volumes.Store
	Sealer                record.Sealer
	Defaults              Defaults
	// CDIDirs have the node's CDI files. There may be none.
	CDIDirs []string
	// DockerPaths are mounted in place of Docker's. They are optional.
	DockerPaths dockerpath.Node
	// Admit refuses an image that may not run, by its name in the request and its ID. It is
	// called for every creation and every start; nil admits all.
	Admit func(ctx context.Context, ref, id string) error
	// Deadline returns the file with the deadline of a volume's lease, by the volume's ID: see
	// [shim.Fence]. It may be nil.
	Deadline func(volumeID string) string
	// Within runs f on a thread in the network namespace at a path. If it is nil, the network of a stopped container
	// is removed without waiting for its data to be sent.
	Within func(path string, f func() error) error
	// ExecIDSuffix returns the hexadecimal digits with which the IDs of new execs end. It may be nil.
	ExecIDSuffix func() string
	// Started is called after a container has started. It must not block, and may be nil.
	Started func()
	// Exited takes the last counters of a container that has exited. It must not block, and may be nil.
	Exited func(stats.Usage)
	// TakeLog may move the log of a container that is being removed. It may be nil.
	TakeLog func(dir string, labels map[string]string, started, ended time.Time) error
	// Publish takes the events of containers; it may be nil.
	Publish func(events.Message)
	Logger  *slog.Logger
}

// Extra is the part of a container's configuration that the Engine API does not have.
type Extra struct {
	// Files are read-only, on a tmpfs.
	Files []File
	// Env are variables of the first process that neither inspect nor commit shows.
	Env []string
	// Ports are published in addition to those of the request.
	Ports []endpoint.Port
	// Overlays are a task's endpoints on networks of the swarm.
	Overlays []endpoint.Overlay
	// StopGrace is the time between the stop signal and the kill; 0 means the request's
	// StopTimeout.
	StopGrace time.Duration
	// PlainVolumes refuses the container if one of its volumes has mount options.
	PlainVolumes bool
	// Volumes are the swarm's volumes among the container's. It starts with no others of their names.
	Volumes []volumes.Grant
	// Spec is the fingerprint of a task's spec. The crashes of containers with the same one are counted together.
	Spec string
	// Inherited has volumes by their paths in the container. Those that are anonymous replace new anonymous ones.
	Inherited map[string]string
	// StandIns are the named volumes that stand for anonymous ones. Like those, they are refilled from a task's image.
	StandIns []string
	// PostStart are the hooks for [Engine.PostStart]. PreStop run before the signal of each stop.
	PostStart, PreStop []labelspec.Hook
}

// File is a file that is given to a container.
type File = reexec.File

// Engine runs containers. Its methods may be called from any goroutine.
// It takes containers from their creation to their removal itself, and leaves other jobs to the embedded parts.
type Engine struct {
	sqliteLogs
	failures
	*shortage
	*fileAccess
	*execAccess
	*logAccess
	*inspector
	*rewirer

	cfg    Config
	dirs   record.Dirs
	store  *record.Store
	index  *index
	runner *runner
	queue  *startQueue
	events execs.Publisher

	procs    *procs.Table
	nets     *netconf.Connector
	mounts   *launch.Mounter
	jobs     *launch.Builder
	layers   *fileaccess.Opener
	shims    *procs.ShimStarter
	launcher *launcher
	signals  *signaller
	execs    *execs.Executor

	// found are the containers of an earlier run, which Run resumes.
	found []*instance
}

// newEngine assembles an engine without containers. It changes nothing on the machine.
func newEngine(cfg Config, m runspec.Machine) *Engine {
	dirs, logger := record.Dirs{Data: cfg.Dir, Run: cfg.RunDir}, cfg.Logger
	e := &Engine{cfg: cfg, dirs: dirs, queue: newStartQueue(), events: execs.Publisher{Send: cfg.Publish}}
	e.store = &record.Store{Dirs: dirs, Sealer: cfg.Sealer, Logger: logger}
	e.index = &index{byID: map[string]*instance{}, names: map[string]string{}}
	e.runner = &runner{work: make(chan func(context.Context)), stopped: make(chan struct{})}
	e.procs = &procs.Table{Dirs: dirs, CgroupParent: cfg.CgroupParent, Index: e.index, Logger: logger}
	e.nets = &netconf.Connector{
		Dirs: dirs, Networks: cfg.Networks, LocalNetworks: cfg.LocalNetworks, StandaloneAttachments: cfg.StandaloneAttachments,
		DNS: cfg.Defaults.DNS, Index: e.index, Logger: logger,
	}
	e.mounts = &launch.Mounter{Dirs: dirs, Images: cfg.Images, Volumes: cfg.Volumes, Index: e.index, DockerPaths: cfg.DockerPaths}
	e.jobs = &launch.Builder{Dirs: dirs, Machine: m, Exe: cfg.Exe, Index: e.index, Procs: e.procs, Mounts: e.mounts, CDIDirs: cfg.CDIDirs}
	e.layers = &fileaccess.Opener{Dirs: dirs, Images: cfg.Images, Mounts: e.mounts, Jobs: e.jobs}
	e.shims = &procs.ShimStarter{Exe: cfg.Exe, ExeReady: cfg.ExeReady, Background: e.runner.background, Logger: logger}
	e.launcher = &launcher{
		dirs: dirs, images: cfg.Images, trust: cfg.Admit, deadline: cfg.Deadline,
		procs: e.procs, nets: e.nets, mounts: e.mounts, jobs: e.jobs, shims: e.shims,
	}
	e.sqliteLogs = sqliteLogs{dirs: dirs, index: e.index, procs: e.procs, volumes: cfg.Volumes, logger: cfg.Logger}
	e.failures = failures{index: e.index, ledger: crashes.Open(filepath.Join(cfg.RunDir, "crashes")), unsaved: crashes.Open(filepath.Join(cfg.RunDir, "unsaved"))}
	e.shortage = &shortage{
		index: e.index, procs: e.procs, events: e.events, ledger: e.failures.ledger,
		wake: make(chan struct{}, 1), machine: procs.MachineKills(), pending: map[string]crashes.Failure{},
	}
	e.signals = &signaller{dirs: dirs, procs: e.procs, events: e.events, runner: e.runner}
	e.execs = &execs.Executor{
		Dirs: dirs, Procs: e.procs, Nets: e.nets, Jobs: e.jobs, Shims: e.shims,
		Events: e.events, Background: e.runner.background, IDSuffix: cfg.ExecIDSuffix, Logger: logger,
	}
	e.fileAccess = &fileAccess{index: e.index, procs: e.procs, signals: e.signals, layers: e.layers, volumes: cfg.Volumes, events: e.events}
	e.execAccess = &execAccess{index: e.index, procs: e.procs, execs: e.execs, files: e.fileAccess}
	e.logAccess = &logAccess{dirs: dirs, index: e.index, jobs: e.jobs, logs: &logs.WorkerPool{Background: e.runner.background, Logger: logger}}
	e.inspector = &inspector{dirs: dirs, index: e.index, procs: e.procs, nets: e.nets, jobs: e.jobs, layers: e.layers, events: e.events}
	e.rewirer = &rewirer{index: e.index, store: e.store, nets: e.nets, logger: logger}
	return e
}

// Open loads the containers of an earlier run and finds out which of them still run.
// [Engine.Run] supervises them.
func Open(ctx context.Context, cfg Config) (*Engine, error) {
	e := newEngine(cfg, launch.ProbeMachine(cfg.CgroupParent))
	for _, dir := range []string{cfg.Dir, e.dirs.RunDir(""), e.dirs.StateRoot()} {
		if err := os.MkdirAll(dir, 0o711); err != nil {
			return nil, fmt.Errorf("open containers: %w", err)
		}
	}
	if err := procs.PrepareParent(cfg.CgroupParent); err != nil {
		// A manager may run no containers. Here the first one would fail to start.
		cfg.Logger.WarnContext(ctx, "could not prepare the cgroup of containers", "err", err)
	}
	var err error
	if e.shims.Cgroups, err = procs.FindShims(cfg.CgroupParent, filepath.Dir(filepath.Dir(cfg.Exe))); err != nil {
		cfg.Logger.WarnContext(ctx, "containers will be killed when Skep's system service stops", "err", err)
	}
	if err := e.load(ctx); err != nil {
		return nil, fmt.Errorf("open containers: %w", err)
	}
	return e, nil
}

// Run supervises the containers until ctx ends. They go on running after that.
func (e *Engine) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer procs.RemoveParent(e.cfg.CgroupParent)
	defer wg.Wait()
	defer close(e.runner.stopped)
	if os.Getpid() == 1 {
		wg.Go(func() { shim.ReapOrphans(ctx) })
	}
	wg.Go(func() { e.watchKills(ctx) })
	for _, c := range e.found {
		wg.Go(func() { e.resume(ctx, c) })
		wg.Go(func() { e.resumeLog(ctx, c) })
	}
	for {
		select {
		case f := <-e.runner.work:
			wg.Go(func() { f(ctx) })
		case <-ctx.Done():
			return nil
		}
	}
}

// Reseal seals every container's files with the active key.
func (e *Engine) Reseal(context.Context) error { return e.store.Reseal() }
