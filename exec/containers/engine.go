package containers

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"golang.org/x/sys/unix"

	"skep/exec/images"
	"skep/exec/logs"
	"skep/exec/reexec"
	"skep/exec/runspec"
	"skep/exec/shim"
	"skep/exec/syspaths"
	"skep/exec/volumes"
	"skep/net/endpoint"
	"skep/store/errkind"
)

// Images gives containers their root file systems.
type Images interface {
	Rootfs(ctx context.Context, ref string) (images.Rootfs, error)
}

// Networks gives containers their network namespaces.
type Networks interface {
	// Connect makes a namespace with addresses and published ports. It is idempotent.
	// It waits a while for networks of the swarm that the node does not have yet.
	Connect(ctx context.Context, e endpoint.Endpoint) (endpoint.Attachment, error)
	Disconnect(ctx context.Context, id string) error
	// Rewire changes the networks of an endpoint and its resolver settings; the rest
	// stays as it is. If it fails, nothing has changed.
	Rewire(ctx context.Context, e endpoint.Endpoint) (endpoint.Attachment, error)
	// Withdraw stops new connections from this node to one of its containers. Those
	// that exist go on.
	Withdraw(ctx context.Context, id string) error
	// Retain removes all endpoints but these.
	Retain(ctx context.Context, ids []string) error
	Attachment(id string) (endpoint.Attachment, bool)
}

// Sealer encrypts what is written to disk.
type Sealer interface {
	Seal(domain string, plain []byte) []byte
	Open(domain string, sealed []byte) ([]byte, error)
	// Current reports whether sealed was made with the active key.
	Current(sealed []byte) bool
}

// Config is what an Engine needs. All of it is required unless it says otherwise.
type Config struct {
	// Dir has a directory per container: sealed configuration, log, and writable layer.
	// RunDir has the files that are void after a reboot, in "containers" and
	// "libcontainer"; it belongs on a tmpfs.
	Dir, RunDir string
	// Exe is the program that shims run from. ExeReady, if it is not nil, is called before each
	// use. See shim.Install.
	Exe      string
	ExeReady func() error
	// CgroupParent is the absolute path of the cgroup that holds all containers.
	CgroupParent string
	Images       Images
	Networks     Networks
	// LocalNetworks may be nil: then the node has only the default bridge.
	LocalNetworks LocalNetworks
	// StandaloneAttachments attaches standalone containers to networks of the swarm; nil
	// means that the node is never in one.
	StandaloneAttachments StandaloneAttachments
	Volumes               *volumes.Store
	Sealer                Sealer
	Defaults              Defaults
	// Admit refuses an image that may not run, by its name in the request and its ID. It is
	// called for every creation and every start; nil admits all.
	Admit func(ctx context.Context, ref, id string) error
	// Started is called after a container has started. It must not block, and may be nil.
	Started func()
	// Publish takes the events of containers; it may be nil.
	Publish func(events.Message)
	Logger  *slog.Logger
}

// Extra is the part of a container's configuration that the Engine API does not have.
type Extra struct {
	// Files are read-only, on a tmpfs.
	Files []File
	// Env are variables of the first process that neither inspect nor commit shows.
	Env []string `json:",omitempty"`
	// Ports are published in addition to those of the request.
	Ports []endpoint.Port
	// Overlays are a task's endpoints on networks of the swarm.
	Overlays []endpoint.Overlay `json:",omitempty"`
	// StopGrace is the time between the stop signal and the kill; 0 means the request's
	// StopTimeout.
	StopGrace time.Duration
}

// File is a file that is given to a container.
type File = reexec.File

// Engine runs containers. Its methods may be called from any goroutine.
type Engine struct {
	cfg     Config
	machine runspec.Machine
	// work takes functions that Run calls in goroutines of its own.
	work        chan func(context.Context)
	stopped     chan struct{} // closed when Run returns
	warmer      cgroupWarmer
	queue       *startQueue
	shimCgroups []shimCgroup
	forwarder   logs.Forwarder
	compressor  logs.Compressor
	// found are the containers of an earlier run, which Run resumes.
	found []*instance
	// saving is held for reading while a container's file is written or removed, and for
	// writing while Reseal seals it with another key.
	saving sync.RWMutex

	mu    sync.Mutex
	byID  map[string]*instance
	names map[string]string // name → ID
	execs map[string]*execution
}

// Open loads the containers of an earlier run and finds out which of them still run.
// [Engine.Run] supervises them.
func Open(ctx context.Context, cfg Config) (*Engine, error) {
	e := &Engine{
		cfg: cfg, machine: machine(cfg.CgroupParent),
		queue: newStartQueue(), work: make(chan func(context.Context)), stopped: make(chan struct{}),
		byID: map[string]*instance{}, names: map[string]string{}, execs: map[string]*execution{},
	}
	for _, dir := range []string{cfg.Dir, e.runDir(""), e.stateRoot()} {
		if err := os.MkdirAll(dir, 0o711); err != nil {
			return nil, fmt.Errorf("open containers: %w", err)
		}
	}
	if err := prepareParentCgroup(cfg.CgroupParent); err != nil {
		// A manager may run no containers. Here the first one would fail to start.
		cfg.Logger.WarnContext(ctx, "could not prepare the cgroup of containers", "err", err)
	}
	var err error
	if e.shimCgroups, err = findShimCgroups(cfg.CgroupParent, filepath.Dir(filepath.Dir(cfg.Exe))); err != nil {
		cfg.Logger.WarnContext(ctx, "containers end with the node's service", "err", err)
	}
	if err := e.load(ctx); err != nil {
		return nil, fmt.Errorf("open containers: %w", err)
	}
	return e, nil
}

// Run supervises the containers until ctx ends. They go on running after that.
func (e *Engine) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer e.removeParent()
	defer wg.Wait()
	defer close(e.stopped)
	if os.Getpid() == 1 {
		wg.Go(func() { shim.ReapOrphans(ctx) })
	}
	for _, c := range e.found {
		wg.Go(func() { e.resume(ctx, c) })
		wg.Go(func() { e.resumeLog(ctx, c) })
	}
	for {
		select {
		case f := <-e.work:
			wg.Go(func() { f(ctx) })
		case <-ctx.Done():
			return nil
		}
	}
}

// removeParent removes the parent of the containers' cgroups if it is empty. The next
// container makes it again.
func (e *Engine) removeParent() {
	dirs := []string{filepath.Join(syspaths.CgroupRoot, e.cfg.CgroupParent), filepath.Join(syspaths.CgroupRoot, e.cfg.CgroupParent+shimsSuffix)}
	if entries, err := os.ReadDir(syspaths.CgroupRoot); err == nil {
		for _, d := range entries {
			dir := filepath.Join(syspaths.CgroupRoot, d.Name(), e.cfg.CgroupParent)
			dirs = append(dirs, dir, dir+shimsSuffix)
		}
	}
	for _, d := range dirs {
		_ = unix.Rmdir(d) // most are not there, and one in use stays
	}
}

// background has Run call f in a goroutine. It blocks until Run runs.
func (e *Engine) background(ctx context.Context, f func(context.Context)) error {
	select {
	case e.work <- f:
		return nil
	case <-e.stopped:
		return stopping()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (e *Engine) dir(id string) string    { return filepath.Join(e.cfg.Dir, id) }
func (e *Engine) runDir(id string) string { return filepath.Join(e.cfg.RunDir, "containers", id) }
func (e *Engine) logDir(id string) string { return filepath.Join(e.dir(id), "logs") }
func (e *Engine) stateRoot() string       { return filepath.Join(e.cfg.RunDir, "libcontainer") }

// all returns every container, the oldest first.
func (e *Engine) all() []*instance {
	e.mu.Lock()
	defer e.mu.Unlock()
	list := slices.Collect(maps.Values(e.byID))
	slices.SortFunc(list, func(a, b *instance) int {
		return cmp.Or(a.created.Compare(b.created), cmp.Compare(a.id, b.id))
	})
	return list
}

// find resolves an ID, a name or a unique prefix of an ID.
func (e *Engine) find(ref string) (*instance, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if c := e.byID[ref]; c != nil {
		return c, nil
	}
	if c := e.byID[e.names[strings.TrimPrefix(ref, "/")]]; c != nil { // else it is being created
		return c, nil
	}
	var found *instance
	for id, c := range e.byID {
		if ref == "" || !strings.HasPrefix(id, ref) {
			continue
		}
		if found != nil {
			return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "multiple IDs found with provided prefix: %s", ref)
		}
		found = c
	}
	if found == nil {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "No such container: %s", ref)
	}
	return found, nil
}

// ImageUsers returns the containers that were created from an image.
func (e *Engine) ImageUsers(imageID string) (users []images.User) {
	for _, c := range e.all() {
		if c.rec().ImageID == imageID {
			users = append(users, images.User{Container: c.id, Image: c.rec().Config.Image, Running: c.status().Running})
		}
	}
	return users
}
