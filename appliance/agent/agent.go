// Package agent runs the tasks that the managers assign to this node. It keeps a session with the leader (package
// wire).
//
// Each task has a worker, which calls [step] until nothing is left to do. A stop
// interrupts the current step, and the result of an interrupted step is ignored. The agent
// runs tasks through [Executor] and [Controller], and so does not depend on containers.
//
// The assignments and the tasks' statuses are kept in one encrypted file, which is replaced atomically. A node that
// starts while no manager is reachable runs its tasks from that file, and adopts the containers of its previous
// process. The networks of the tasks are in a second file.
//
// A task's status only moves forward. A task never runs twice at once. The agent stores a set of assignments before it
// acknowledges it or starts anything from it; if the disk is full, it removes the outdated file instead. It does not
// replace tasks that have exited: the managers do.
package agent

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/appliance/wire"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/pace"
)

// Executor runs tasks.
type Executor interface {
	// Describe returns the current description of the node.
	Describe(ctx context.Context) (swarm.NodeDescription, error)
	// Controller returns the controller of a task, which may exist since an earlier run.
	Controller(a *object.Assignment) (Controller, error)
	// Retain removes everything that belongs to any other task.
	Retain(ctx context.Context, taskIDs []string) error
}

// Controller runs one task, with one method for each phase. The methods are idempotent:
// after a restart of the node they are called again, whether the phase was finished, half
// finished or not begun. After an error that wraps [taskerr.ErrTemporary] or a context's
// error the call is repeated. Any other error ends the task as failed, or as rejected if
// Prepare returned it or it wraps [taskerr.ErrUnfit].
type Controller interface {
	// Prepare pulls the image and creates the container.
	Prepare(ctx context.Context) error
	// Start starts the task, and returns when it is healthy and serves its ports. Like Wait it may
	// return a [ready.RunningError], and also [taskerr.ErrFinished].
	Start(ctx context.Context) error
	// Wait returns when the task has ended: nil if it succeeded, else a [taskerr.ExitError].
	Wait(ctx context.Context) error
	// Shutdown stops the task: signal, grace period, kill.
	Shutdown(ctx context.Context) error
	// Remove removes all traces of the task.
	Remove(ctx context.Context) error
	// Status returns what the API shows of the task's container, nil if there is none.
	Status(ctx context.Context) (*swarm.ContainerStatus, []swarm.PortConfig, error)
}

// DataPlane makes the networks of a node's tasks. Its methods do not block.
type DataPlane interface {
	// Set replaces the networks of the node's tasks. The first view is the stored one. A
	// nil view, for a node in no swarm, removes all networks. The data plane answers each
	// view by [Agent.NetworksApplied], unless a newer view has replaced it.
	Set(v *wire.NetworkView)
	// SetIPsecKeys replaces the keys of encrypted networks.
	SetIPsecKeys(keys *wire.IPsecKeys)
	// Boot returns another value whenever the kernel has lost the keys of encrypted
	// networks. [Agent.Refresh] is called after a change.
	Boot() string
}

// Sealer encrypts the agent's files.
type Sealer interface {
	Seal(domain string, plain []byte) []byte
	Open(domain string, sealed []byte) ([]byte, error)
}

// Config configures an agent. NetworksFile may be empty, and the fields from Swarm on may
// be nil.
type Config struct {
	NodeID string
	// File stores the tasks, NetworksFile their networks. Their directories exist.
	File, NetworksFile string

	Sealer   Sealer
	Executor Executor
	// Dial connects to the leading manager, with this node's certificate.
	Dial   func(ctx context.Context) (net.Conn, error)
	Logger *slog.Logger
	// Swarm is called with each new description of the swarm. Of those that arrive during
	// a call, only the last is passed on. ctx ends with the session.
	Swarm func(ctx context.Context, s wire.Swarm) error
	// Nodes is called with all nodes of the swarm after a change, sorted by ID. Their
	// addresses have no port.
	Nodes func(all []wire.Peer)
	// DataPlane makes the networks of the node's tasks. If it is nil, every view counts as
	// applied.
	DataPlane DataPlane
	// TunnelKey returns the node's public key for WireGuard. [Agent.Refresh] is called after a change.
	TunnelKey func() string
	// OpenStream opens the named stream to the leading manager and serves it until it
	// ends. ctx is that of Run.
	OpenStream func(ctx context.Context, stream string)
	// Replica describes this node as a replica of the store, nil if it cannot be one.
	// After a change call [Agent.Refresh].
	Replica func() *wire.Replica
	// DataPath returns the node's IP address for the traffic between containers.
	DataPath func(ctx context.Context) string
	// Refused is called with the error of a manager that denies this node a session.
	Refused func(ctx context.Context, err error)
	// ImageInventory sends the node's images, first all and then the changes, until ctx
	// ends with the session. Each message must fit in a frame.
	ImageInventory func(ctx context.Context, send func(*wire.ImageInventory) error) error
}

// Agent runs a node's tasks.
type Agent struct {
	cfg      Config
	instance string // random; identifies this process

	// keys is the version of the gossip keys that Config.Swarm has applied.
	keys     atomic.Uint64
	networks networks
	lastEnd  string // owned by connect: the last logged reason why a session ended

	connected atomic.Bool   // set during a session
	sessions  atomic.Uint64 // counts those that a manager accepted
	// lost is when the last session ended; nil before.
	lost atomic.Pointer[time.Time]

	fileMu sync.Mutex // guards the task file; locked before mu

	mu sync.Mutex // guards all below
	// items is nil until the task file or a manager has said what the node's tasks are.
	items   map[item]wire.Item
	workers map[string]*worker
	node    object.NodeInfo
	// unsent holds the statuses that the manager has not acknowledged, by task.
	unsent map[string]object.TaskReport
	// retained is true when Executor.Retain has succeeded.
	retained bool
	// truncated is true when the node's description was too large for the managers.
	truncated bool

	unsentChanged chan struct{}      // size 1: unsent has changed
	dirty         chan struct{}      // size 1: the task file is to be written
	refresh       chan struct{}      // size 1: the node's description may have changed
	reconnectNow  chan struct{}      // size 1: managers may be reachable again
	leaving       chan chan struct{} // from Leave: a channel to close when the manager has been informed
	streams       chan struct{}      // semaphore of the streams that are being served
}

type item struct {
	kind object.Kind
	key  string
}

// New returns an agent. [Agent.Run] starts it.
func New(cfg Config) *Agent {
	return &Agent{
		cfg:           cfg,
		instance:      ident.NewID(),
		leaving:       make(chan chan struct{}),
		workers:       map[string]*worker{},
		node:          object.NodeInfo{ID: cfg.NodeID},
		unsent:        map[string]object.TaskReport{},
		unsentChanged: make(chan struct{}, 1),
		dirty:         make(chan struct{}, 1),
		refresh:       make(chan struct{}, 1),
		reconnectNow:  make(chan struct{}, 1),
		networks:      networks{viewChanged: make(chan struct{}, 1), appliedChanged: make(chan struct{}, 1)},
		streams:       make(chan struct{}, maxStreams),
	}
}

// Refresh makes the agent describe the node again, Config.Replica included, and send the
// manager the description if it has changed.
func (a *Agent) Refresh() { pace.Signal(a.refresh) }

// Run runs the node's tasks until ctx ends. Their containers keep running after that.
func (a *Agent) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	if _, err := a.describe(ctx); err != nil {
		a.cfg.Logger.WarnContext(ctx, "could not describe the node", "err", err)
	}
	a.restoreNetworks(ctx)
	a.restoreTasks(ctx, g)
	g.Go(func() error { return a.connect(ctx, g) })
	g.Go(func() error { return a.saveTasks(ctx) })
	g.Go(func() error { return a.saveNetworksWhenChanged(ctx) })
	return g.Wait()
}

// restoreTasks continues the tasks of the file.
func (a *Agent) restoreTasks(ctx context.Context, g *errgroup.Group) {
	items, err := a.load()
	if err != nil {
		// The managers send the assignments again. Until then running containers stay.
		a.cfg.Logger.ErrorContext(ctx, "could not read the stored tasks; waiting for the managers to send them again", "err", err, "kept", moveAside(a.cfg.File))
	}
	if items == nil {
		return
	}
	a.mu.Lock()
	a.items = items
	a.mu.Unlock()
	if err == nil {
		a.retain(ctx)
	}
	a.apply(ctx, g)
}

// retain lets the executor remove what belongs to no assigned task. After an error the
// next complete set of assignments repeats it.
func (a *Agent) retain(ctx context.Context) {
	a.mu.Lock()
	var ids []string
	for i := range a.items {
		if i.kind == object.KindTask {
			ids = append(ids, i.key)
		}
	}
	a.mu.Unlock()
	slices.Sort(ids)
	err := a.cfg.Executor.Retain(ctx, ids)
	if err != nil {
		a.cfg.Logger.WarnContext(ctx, "could not remove the leftovers of old tasks", "err", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.retained = err == nil
}

// apply starts, updates and removes workers to match the assigned tasks.
func (a *Agent) apply(ctx context.Context, g *errgroup.Group) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, data := range a.items {
		if i.kind != object.KindTask {
			continue
		}
		w := a.workers[i.key]
		if w != nil && bytes.Equal(w.data, data.Data) {
			continue
		}
		as, err := a.assignmentLocked(i.key)
		if err != nil { // impossible: each item was decoded before
			a.cfg.Logger.ErrorContext(ctx, "could not decode assignment", "id", i.key, "err", err)
			continue
		}
		if w != nil {
			w.update(as, data.Data)
			continue
		}
		w = newWorker(a, as, data.Data)
		a.workers[i.key] = w
		g.Go(func() error { w.run(ctx); return nil })
	}
	for id, w := range a.workers {
		if _, ok := a.items[item{object.KindTask, id}]; !ok {
			w.remove()
		}
	}
}

// assignmentLocked returns a task with its revision, secrets and configs.
func (a *Agent) assignmentLocked(id string) (*object.Assignment, error) {
	o, err := a.items[item{object.KindTask, id}].Unpack()
	if err != nil {
		return nil, err
	}
	as := &object.Assignment{Task: o.(*object.Task), Node: a.node}
	rev, ok := a.items[item{object.KindRevision, object.RevisionKey(as.Task.ServiceID, as.Task.SpecVersion)}]
	if !ok {
		return as, nil // the executor rejects it
	}
	if o, err = rev.Unpack(); err != nil {
		return nil, err
	}
	as.Revision = o.(*object.Revision)
	c := as.Revision.Spec.ContainerSpec
	if c == nil {
		return as, nil
	}
	for _, ref := range c.Secrets {
		if i, ok := a.items[item{object.KindSecret, ref.SecretID}]; ok {
			if o, err = i.Unpack(); err != nil {
				return nil, err
			}
			as.Secrets = append(as.Secrets, o.(*object.Secret))
		}
	}
	for _, ref := range c.Configs {
		if i, ok := a.items[item{object.KindConfig, ref.ConfigID}]; ok {
			if o, err = i.Unpack(); err != nil {
				return nil, err
			}
			as.Configs = append(as.Configs, o.(*object.Config))
		}
	}
	return as, nil
}

// setUnsent queues a task's new status for the manager, and has the file written.
func (a *Agent) setUnsent(id string, s object.TaskReport) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unsent[id] = s
	pace.Signal(a.unsentChanged)
	pace.Signal(a.dirty)
}

// forget drops a task that was removed, and reports whether it has. A manager whose state has gone
// back in time may have assigned the task again meanwhile. It must then hear that the task has ended.
func (a *Agent) forget(id string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, assigned := a.items[item{object.KindTask, id}]; assigned {
		a.unsent[id] = a.workers[id].keep()
		pace.Signal(a.unsentChanged)
		return false
	}
	delete(a.workers, id)
	delete(a.unsent, id)
	return true
}
