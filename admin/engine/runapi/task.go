package runapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// "skep stack run" executes a command in a job of its own, called a run. This file follows the run's task in the
// store: it waits until the task has a container to attach to, and it notices when the task fails in a way that would
// leave the client waiting for output forever.

// runTask is the one task of a run that is ever started.
type runTask struct {
	// run is the ID of its service. id is empty until there is a task.
	run, id string
	// container and node are names.
	container, node, nodeID string
	isHere                  bool
}

// execute connects the client to a run's container, and returns the command's exit code.
func (s *session) execute(ctx context.Context, run string) (code int, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var guards sync.WaitGroup
	defer guards.Wait()
	defer cancel(nil)
	// guard runs f in the background. An error of f ends the session, and becomes its result.
	guard := func(f func() error) {
		guards.Go(func() {
			if err := f(); err != nil {
				cancel(err)
			}
		})
	}
	guard(func() error { return s.api.renew(ctx, run) })
	t := runTask{run: run}
	if err = s.awaitContainer(ctx, &t); err != nil {
		return 0, err
	}
	guard(func() error { return s.awaitFailure(ctx, t) })
	_ = s.stream.Send(api.RunAttached, nil) // the pings notice if the client has gone
	if t.isHere {
		code, err = s.attachHere(ctx, t.container)
	} else {
		code, err = s.attachThere(ctx, t)
	}
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return code, err
}

// awaitContainer waits until the run's task has a container, and then records in own where that is.
func (s *session) awaitContainer(ctx context.Context, own *runTask) error {
	return s.follow(ctx, own, func(snap *store.Snapshot, t *object.Task) (bool, error) {
		switch {
		case t.Reason == object.ReasonUnplaceable, object.Ended(t.Status.State), object.Ended(t.DesiredState):
			return true, notStarted(t)
		case object.Rank(t.Status.State) < object.Rank(swarm.TaskStateReady):
			return false, nil
		}
		own.container = swarmstate.TaskName(snap, t)
		own.node, own.nodeID = volumes.NodeName(snap, t.NodeID), t.NodeID
		own.isHere = t.NodeID == s.api.State.Swarm.Info(ctx).NodeID
		return true, nil
	})
}

func notStarted(t *object.Task) error {
	return errors.New("the command has not started: " + cmp.Or(t.Status.Err, "its task was stopped"))
}

// awaitFailure watches the task while the client is attached. It returns an error if the container's output may never
// end, because the swarm has stopped the task or the container never started. It returns nil if the command has ended
// by itself, since the attached stream then delivers the exit code.
func (s *session) awaitFailure(ctx context.Context, own runTask) error {
	return s.follow(ctx, &own, func(_ *store.Snapshot, t *object.Task) (bool, error) {
		endedItself := t.Status.State == swarm.TaskStateComplete || t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
		if !endedItself && object.Ended(t.DesiredState) {
			return true, fmt.Errorf("the swarm has stopped the command: node %s is down or drained, or one of the service's volumes has started to move", own.node)
		}
		if !endedItself {
			return false, nil
		}
		if t.RunningSince != 0 || t.Status.State == swarm.TaskStateComplete {
			return true, nil
		}
		// The task has failed without being seen to run. Either the command exited at once, or the container never
		// started, and then the stream would never end. Only the container's state tells which.
		c, err := s.api.inspect(ctx, own)
		if err != nil {
			return true, fmt.Errorf("the task has failed (%s), and node %s cannot provide details: %w", t.Status.Err, own.node, err)
		}
		if !hasStarted(c) {
			return true, notStarted(t)
		}
		return true, nil
	})
}

// follow calls look with the run's task after each change of the store, until look reports that it is done. If own
// has no task ID yet, follow sets it. Meanwhile it tells the user each new reason why the task is waiting.
func (s *session) follow(ctx context.Context, own *runTask, look func(*store.Snapshot, *object.Task) (done bool, _ error)) error {
	state, err := s.api.State.Swarm.Store(ctx)
	if err != nil {
		return err
	}
	for lastNote := ""; ; {
		ch := state.Since(0)
		for t := range ch.Snapshot.Tasks.By(store.ByService, own.run) {
			own.id = cmp.Or(own.id, t.ID)
		}
		_, exists := ch.Snapshot.Services.Get(own.run)
		t, hasTask := ch.Snapshot.Tasks.Get(own.id)
		taskRemoved := !hasTask && own.id != ""
		if !exists || taskRemoved {
			return errors.New("the command is stopped, because its stack or its job was removed")
		}
		if hasTask {
			if done, err := look(ch.Snapshot, t); done {
				return err
			}
			if t.Reason != object.ReasonNone && !t.Says(lastNote) {
				lastNote = t.Status.Err
				s.note(lastNote)
			}
		}
		select {
		case <-ch.Changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
