package agent

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store/object"
	"skep/store/pace"
)

// retryInterval is the pause before a step is repeated.
const retryInterval = time.Second

// worker runs one task.
type worker struct {
	agent *Agent
	wake  chan struct{} // size 1: assignment or removed has changed
	data  []byte        // the task as it was assigned; guarded by the agent's mu

	mu         sync.Mutex // guards all below
	assignment *object.Assignment
	status     object.TaskReport
	removed    bool
	interrupt  context.CancelFunc // cancels the current step; nil if a stop must not cancel it

	controller Controller // owned by run
}

func newWorker(a *Agent, as *object.Assignment, data []byte) *worker {
	return &worker{agent: a, wake: make(chan struct{}, 1), data: data, assignment: as, status: as.Task.Report()}
}

// update replaces the assignment if its desired state is higher: it never goes back.
func (w *worker) update(as *object.Assignment, data []byte) {
	w.data = data
	w.mu.Lock()
	defer w.mu.Unlock()
	if object.Rank(as.Task.DesiredState) <= object.Rank(w.assignment.Task.DesiredState) {
		return
	}
	w.assignment = as
	if object.Ended(as.Task.DesiredState) {
		w.stopLocked()
	}
	pace.Signal(w.wake)
}

// remove ends the task and its worker.
func (w *worker) remove() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.removed {
		w.removed = true
		w.stopLocked()
		pace.Signal(w.wake)
	}
}

// keep undoes remove for a task that has ended, and returns its status.
func (w *worker) keep() object.TaskReport {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.removed = false
	return w.status
}

// stopLocked interrupts the current step, unless the step itself stops the task.
func (w *worker) stopLocked() {
	if w.interrupt != nil {
		w.interrupt()
	}
}

// begin returns the current task, and for its next step a context that is canceled when the
// task is to stop. done must be called after the step.
func (w *worker) begin(ctx context.Context) (t object.Task, as *object.Assignment, removed bool, step context.Context, done context.CancelFunc) {
	w.mu.Lock()
	defer w.mu.Unlock()
	as = w.assignment
	t = *as.Task
	t.Status, t.Served = w.status.TaskStatus, w.status.Served
	if w.removed {
		t.DesiredState = swarm.TaskStateRemove
	}
	step, cancel := context.WithCancel(ctx)
	if !object.Ended(t.DesiredState) {
		w.interrupt = cancel
	}
	return t, as, w.removed, step, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.interrupt = nil
		cancel()
	}
}

// run steps the task until it is removed.
func (w *worker) run(ctx context.Context) {
	w.stopRevived(ctx)
	for ctx.Err() == nil {
		t, as, removed, sctx, done := w.begin(ctx)
		if removed && object.Ended(t.Status.State) {
			err := w.removeTask(ctx, as)
			done()
			if err != nil {
				w.agent.cfg.Logger.WarnContext(ctx, "could not remove task", "task", t.ID, "err", err)
				w.pause(ctx)
			} else if w.agent.forget(t.ID) {
				return
			}
			continue
		}
		next, err := w.advance(sctx, &t, as)
		interrupted := sctx.Err() != nil
		done()
		if ctx.Err() != nil {
			break
		}
		if interrupted {
			continue // the result of an interrupted step is not the task's
		}
		w.set(next)
		switch {
		case errors.Is(err, errIdle):
			select {
			case <-ctx.Done():
			case <-w.wake:
			}
		case errors.Is(err, errAgain):
			w.pause(ctx)
		}
	}
}

// stopRevived stops the container of a task that had ended before this process began. Earlier versions let
// users start such a container again, and it would keep the data from the task's successor.
func (w *worker) stopRevived(ctx context.Context) {
	w.mu.Lock()
	as, ended := w.assignment, object.Ended(w.status.State)
	w.mu.Unlock()
	if !ended || w.openController(as) != nil {
		return
	}
	if now, _, err := w.controller.Status(ctx); err != nil || now == nil || now.PID == 0 {
		return
	}
	if err := w.controller.Shutdown(ctx); err != nil {
		w.agent.cfg.Logger.WarnContext(ctx, "could not stop the container of a finished task", "task", as.Task.ID, "err", err)
	}
}

// advance opens the task's controller if necessary, and makes one step.
func (w *worker) advance(ctx context.Context, t *object.Task, as *object.Assignment) (object.TaskReport, error) {
	if object.Ended(t.Status.State) {
		return t.Report(), errIdle
	}
	if err := w.openController(as); err != nil {
		s := object.TaskReport{TaskStatus: t.Status}
		s.Timestamp, s.Message, s.Err = time.Now(), "resolving controller failed", err.Error()
		s.State = swarm.TaskStateRejected
		if object.Rank(t.Status.State) >= object.Rank(swarm.TaskStateStarting) {
			s.State = swarm.TaskStateFailed
		}
		return s, nil
	}
	return step(ctx, t, w.controller)
}

func (w *worker) openController(as *object.Assignment) (err error) {
	if w.controller == nil {
		w.controller, err = w.agent.cfg.Executor.Controller(as)
	}
	return err
}

func (w *worker) removeTask(ctx context.Context, as *object.Assignment) error {
	if err := w.openController(as); err != nil {
		return err
	}
	return w.controller.Remove(ctx)
}

// set stores a new status and queues it for the manager.
func (w *worker) set(s object.TaskReport) {
	w.mu.Lock()
	t, _ := wire.NewTaskStatus(w.assignment.Task.ID, s)
	s = t.Report()
	saysSame := object.SameSentences(w.status.TaskStatus, s.TaskStatus) && w.status.Served.Equal(s.Served)
	same := w.status.State == s.State && saysSame && pidOf(w.status) == pidOf(s)
	if !same {
		w.status = s
	}
	id, revision := w.assignment.Task.ID, w.assignment.Revision
	w.mu.Unlock()
	if !same && revision != nil && (s.State == swarm.TaskStateFailed || s.State == swarm.TaskStateRejected) {
		w.agent.cfg.Logger.Info("task failed", "task", id, "service", revision.Service.Name, "state", string(s.State), "err", s.Err)
	}
	if !same {
		w.agent.setUnsent(id, s)
		w.agent.cfg.Logger.Debug("task changed", "task", id, "state", string(s.State), "err", s.Err)
	}
}

// pidOf returns the process of a task's container, or 0. It changes, like the ports that the node has
// chosen, when a user restarts the container.
func pidOf(s object.TaskReport) int {
	if s.ContainerStatus == nil {
		return 0
	}
	return s.ContainerStatus.PID
}

func (w *worker) current() object.TaskReport {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.status
}

// task returns a copy of the task with its current status.
func (w *worker) task() *object.Task {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := *w.assignment.Task
	t.Status, t.Served = w.status.TaskStatus, w.status.Served
	return &t
}

// pause waits for [retryInterval], or until the assignment changes.
func (w *worker) pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-w.wake:
	case <-time.After(retryInterval):
	}
}
