package containers

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/record"
	"skep/exec/logs"
	"skep/exec/shim"
	"skep/exec/volumes"
	"skep/store/errkind"
	"skep/store/pace"
)

// instance is one container in memory.
//
//	created ──start──► running ⇄ paused
//	             ▲        │ process ends
//	             │        ▼
//	             ├── restarting (the policy's delay)
//	             └───── exited ──remove──► gone
type instance struct {
	id      string
	created time.Time
	// op is held during start, stop, and every other change of several steps. Invariant:
	// supervise never takes it, because a stop that holds it waits for the end.
	op chan struct{}
	// logWorker is nil until the log needs one. It is replaced with op held.
	logWorker atomic.Pointer[logs.Worker]
	// visit is set from the start of a container with volumes until its processes have ended.
	visit atomic.Pointer[volumes.Visit]
	frost frost
	// layer is nil until the writable layer has been measured.
	layer atomic.Pointer[measuredLayer]
	// everStopped is set once somebody has asked it to end, also if it has been started since.
	everStopped atomic.Bool
	// isSaving is set during a stop in which it gets time to save.
	isSaving atomic.Bool
	// userRestarts is set during the stop of a user's restart.
	userRestarts atomic.Bool
	// signalled is when a user last sent it a signal.
	signalled atomic.Pointer[time.Time]
	// ending is held from the events of its end until st has that end.
	ending sync.RWMutex

	mu     sync.Mutex
	record record.Container
	st     record.Status
	// changed is closed, and replaced, whenever st changes.
	changed   chan struct{}
	exitCount int
	exited    container.WaitResponse // how it ended the last time
	removed   bool
	// abort cancels the start that is under way.
	abort context.CancelCauseFunc
	// graceEnds is the end of the grace period of the stop that is under way, and zero without one.
	graceEnds time.Time
	// killBy has the times by which those that wait for op want a stop to kill.
	killBy []*time.Time
	conn   *shim.Conn    // control connection, while it runs
	proc   *shim.Process // the shim, if this process started it
	// over is closed when the container's process has ended. Each run has its own.
	over chan struct{}
	// cancelRestart is closed to end the delay before a restart.
	cancelRestart chan struct{}
	backoff       pace.Backoff
	waiting       map[*waitingClient]bool // attached, and not started yet
	execs         map[string]bool
	health        *container.Health
}

func newInstance(r record.Container, s record.Status) *instance {
	c := &instance{
		backoff: pace.Backoff{First: 100 * time.Millisecond, Max: time.Minute},
		id:      r.ID, created: r.Created, op: make(chan struct{}, 1), record: r, st: s,
		changed: make(chan struct{}), waiting: map[*waitingClient]bool{}, execs: map[string]bool{},
	}
	if s.Running {
		c.resetHealthLocked()
	}
	return c
}

// lock takes op.
func (c *instance) lock(ctx context.Context) error {
	select {
	case c.op <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (c *instance) unlock() { <-c.op }

// Record returns a copy of the container's record.
func (c *instance) Record() record.Container {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.record
}

// Status returns a copy of the container's status.
func (c *instance) Status() record.Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.st
}

// update changes the status and wakes all calls of await.
func (c *instance) update(f func(*record.Status)) record.Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.st)
	c.wakeLocked()
	return c.st
}

func (c *instance) wakeLocked() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// await blocks until done returns true. It calls done with mu held.
func (c *instance) await(ctx context.Context, done func() bool) error {
	for {
		c.mu.Lock()
		ok, changed := done(), c.changed
		c.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// nextExit returns a condition for await: the container has ended or was removed after this call.
func (c *instance) nextExit() func() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.exitCount
	return func() bool { return c.exitCount > before || c.removed }
}

// WhileRunning returns a context that also ends when the container's process does.
func (c *instance) WhileRunning(ctx context.Context) (context.Context, func()) {
	c.mu.Lock()
	over := c.over
	c.mu.Unlock()
	ctx, cancel := context.WithCancelCause(ctx)
	go func() { // ends with the context
		select {
		case <-over:
			cancel(errkind.Errorf(errdefs.ErrConflict, "container %s is not running", c.id))
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

// begin stores the function that cancels the start that begins now, or nil at its end.
// It returns false if the container has been removed.
func (c *instance) begin(abort context.CancelCauseFunc) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.abort = abort
	return !c.removed
}

// name returns the container's name.
func (c *instance) name() string { return c.Record().Name }
