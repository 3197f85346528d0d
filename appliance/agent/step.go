package agent

import (
	"context"
	"errors"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/exec/taskerr"
	"skep/store/object"
)

// errIdle means that nothing is to be done until the desired state changes, errAgain that
// the step must be repeated.
var (
	errIdle  = errors.New("nothing to do")
	errAgain = errors.New("try again")
)

// step makes at most one transition of a task:
//
//	assigned → accepted → preparing → ready ┬→ starting → running → complete
//	    │          │          │         │   │      │         │
//	    │          │          │ Prepare │   │desired│ Start   │ Wait
//	    │          │          ▼         │  running  ▼         ▼
//	    │          │       rejected     │       failed or   failed
//	    │          │          │         │       rejected
//	    └──────────┴──────────┴─────────┴── desired shutdown → shutdown
//
// It returns the task's new status. The error is nil, [errIdle] or [errAgain].
func step(ctx context.Context, t *object.Task, c Controller) (swarm.TaskStatus, error) {
	s := t.Status
	if object.Ended(s.State) {
		return s, errIdle
	}
	if object.Rank(t.DesiredState) >= object.Rank(swarm.TaskStateShutdown) {
		if err := c.Shutdown(ctx); err != nil {
			return keepState(s, err), errAgain
		}
		// The message goes on saying what the task has served, so that the leader asks no more of its successor.
		message := object.ServedOf(s).AppendTo("shutdown")
		if object.ServingOf(s).LacksPorts() {
			message = s.Message
		}
		return end(ctx, s, swarm.TaskStateShutdown, message, c), nil
	}
	switch s.State {
	case swarm.TaskStateAssigned:
		return move(s, swarm.TaskStateAccepted, "accepted"), nil
	case swarm.TaskStateAccepted:
		return move(s, swarm.TaskStatePreparing, "preparing"), nil
	case swarm.TaskStatePreparing:
		if err := c.Prepare(ctx); err != nil {
			return fail(ctx, s, swarm.TaskStateRejected, err, c)
		}
		return move(s, swarm.TaskStateReady, "prepared"), nil
	case swarm.TaskStateReady:
		if object.Rank(t.DesiredState) < object.Rank(swarm.TaskStateRunning) {
			return s, errIdle
		}
		return move(s, swarm.TaskStateStarting, "starting"), nil
	case swarm.TaskStateStarting:
		return start(ctx, s, c)
	case swarm.TaskStateRunning:
		if err := c.Wait(ctx); err != nil {
			if news, ok := errors.AsType[*taskerr.RunningError](err); ok {
				s.Message, s.Err = news.Message, news.Trouble // the timestamp says since when it runs
				return addContainerStatus(ctx, s, c), nil
			}
			return fail(ctx, s, swarm.TaskStateFailed, err, c)
		}
		return end(ctx, s, swarm.TaskStateComplete, "finished", c), nil
	default:
		return s, errIdle
	}
}

// start is the step of a task that is starting.
func start(ctx context.Context, s swarm.TaskStatus, c Controller) (swarm.TaskStatus, error) {
	err := c.Start(ctx)
	if news, starts := errors.AsType[*taskerr.StartingError](err); starts {
		s.Message = news.Message
		return addContainerStatus(ctx, s, c), nil
	}
	running := move(s, swarm.TaskStateRunning, "started")
	switch news, runs := errors.AsType[*taskerr.RunningError](err); {
	case runs:
		running.Message, running.Err = news.Message, news.Trouble
	case errors.Is(err, taskerr.ErrFinished):
		return end(ctx, s, swarm.TaskStateComplete, "finished", c), nil
	case errors.Is(err, taskerr.ErrUnfit):
		return fail(ctx, s, swarm.TaskStateRejected, err, c)
	case err != nil:
		return fail(ctx, s, swarm.TaskStateFailed, err, c)
	}
	return addContainerStatus(ctx, running, c), nil
}

// move returns the status of a task that enters a state.
func move(s swarm.TaskStatus, state swarm.TaskState, message string) swarm.TaskStatus {
	s.Timestamp, s.State, s.Message, s.Err = time.Now(), state, message, ""
	return s
}

// end returns the status of a task that enters a final state.
func end(ctx context.Context, s swarm.TaskStatus, state swarm.TaskState, message string, c Controller) swarm.TaskStatus {
	return addContainerStatus(ctx, move(s, state, message), c)
}

// keepState returns the same state, with the error that keeps it from changing.
func keepState(s swarm.TaskStatus, err error) swarm.TaskStatus {
	if errors.Is(err, context.Canceled) {
		return s
	}
	next := s
	next.Timestamp, next.Err = time.Now(), err.Error()
	if object.SameSentences(s, next) {
		return s
	}
	return next
}

// fail ends the task in the given state, or has a temporary error retried. The message
// stays that of the phase that failed, unless the container said why it ended.
func fail(ctx context.Context, s swarm.TaskStatus, state swarm.TaskState, err error, c Controller) (swarm.TaskStatus, error) {
	if errors.Is(err, taskerr.ErrTemporary) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return keepState(s, err), errAgain
	}
	s.Timestamp, s.State, s.Err = time.Now(), state, err.Error()
	if object.ServingOf(s) == object.ServesNotYet {
		s.Message = "starting"
	}
	s = addContainerStatus(ctx, s, c)
	if exit, ok := errors.AsType[*taskerr.ExitError](err); ok {
		// If Status returned none, the last known status of the container is kept.
		cs := swarm.ContainerStatus{}
		if s.ContainerStatus != nil {
			cs = *s.ContainerStatus
		}
		cs.PID, cs.ExitCode = 0, exit.Code
		s.ContainerStatus = &cs
		if exit.Detail != "" {
			s.Message = lastResponse(s).AppendTo(exit.Detail)
		}
	}
	return s, nil
}

// lastResponse returns what a task that has failed goes on saying: only that it had not responded well. Its update
// then fails, even after the monitor period.
func lastResponse(s swarm.TaskStatus) object.Served {
	if response := object.ServedOf(s).Response; response > object.RespondsWell {
		return object.Served{Response: response}
	}
	return object.Served{}
}

// addContainerStatus adds the container's status, which the API shows.
func addContainerStatus(ctx context.Context, s swarm.TaskStatus, c Controller) swarm.TaskStatus {
	cs, ports, err := c.Status(ctx)
	if err != nil || cs == nil {
		return s // the task may have no container
	}
	s.ContainerStatus = cs
	if len(ports) > 0 {
		s.PortStatus.Ports = ports
	}
	return s
}
