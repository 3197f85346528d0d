package agent

import (
	"context"
	"errors"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/exec/taskerr"
	"skep/store/object"
	"skep/store/object/ready"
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
func step(ctx context.Context, t *object.Task, c Controller) (object.TaskReport, error) {
	s := t.Report()
	if object.Ended(s.State) {
		return s, errIdle
	}
	if object.Rank(t.DesiredState) >= object.Rank(swarm.TaskStateShutdown) {
		if err := c.Shutdown(ctx); err != nil {
			return keepState(s, err), errAgain
		}
		// The report goes on saying what the task has served, so that the leader asks no more of its successor.
		stopped := end(ctx, s, swarm.TaskStateShutdown, "shutdown", c)
		stopped.Served = s.Served
		if object.ServingOf(s.TaskStatus).LacksPorts() {
			stopped.Message = s.Message
		}
		return stopped, nil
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
			if news, ok := errors.AsType[*ready.RunningError](err); ok {
				s.Message, s.Served, s.Err = news.Message, news.Served, news.Trouble // the timestamp says since when it runs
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
func start(ctx context.Context, s object.TaskReport, c Controller) (object.TaskReport, error) {
	err := c.Start(ctx)
	if news, starts := errors.AsType[*ready.StartingError](err); starts {
		s.Message = news.Message
		return addContainerStatus(ctx, s, c), nil
	}
	running := move(s, swarm.TaskStateRunning, "started")
	switch news, runs := errors.AsType[*ready.RunningError](err); {
	case runs:
		running.Message, running.Served, running.Err = news.Message, news.Served, news.Trouble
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
func move(s object.TaskReport, state swarm.TaskState, message string) object.TaskReport {
	s.Timestamp, s.State, s.Message, s.Err = time.Now(), state, message, ""
	s.Served = object.Served{}
	return s
}

// end returns the status of a task that enters a final state.
func end(ctx context.Context, s object.TaskReport, state swarm.TaskState, message string, c Controller) object.TaskReport {
	return addContainerStatus(ctx, move(s, state, message), c)
}

// keepState returns the same state, with the error that keeps it from changing.
func keepState(s object.TaskReport, err error) object.TaskReport {
	if errors.Is(err, context.Canceled) {
		return s
	}
	next := s
	next.Timestamp, next.Err = time.Now(), err.Error()
	if object.SameSentences(s.TaskStatus, next.TaskStatus) {
		return s
	}
	return next
}

// fail ends the task in the given state, or has a temporary error retried. The message
// stays that of the phase that failed, unless the container said why it ended.
func fail(ctx context.Context, s object.TaskReport, state swarm.TaskState, err error, c Controller) (object.TaskReport, error) {
	if errors.Is(err, taskerr.ErrTemporary) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return keepState(s, err), errAgain
	}
	s.Timestamp, s.State, s.Err = time.Now(), state, err.Error()
	if object.ServingOf(s.TaskStatus) == object.ServesNotYet {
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
			s.Message = exit.Detail
			s.Served = lastResponse(s)
		}
	}
	return s, nil
}

// lastResponse returns what a task that has failed goes on saying: only that it had not responded well. Its update
// then fails, even after the monitor period.
func lastResponse(s object.TaskReport) object.Served {
	if response := s.Served.Response; response > object.RespondsWell {
		return object.Served{Response: response}
	}
	return object.Served{}
}

// addContainerStatus adds the container's status, which the API shows.
func addContainerStatus(ctx context.Context, s object.TaskReport, c Controller) object.TaskReport {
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
