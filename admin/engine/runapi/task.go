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

// awaitContainer fills own in, when the run's task has a container.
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

// awaitFailure returns an error when the end of the container's output may never come. It returns
// nil if the command has ended by itself.
func (s *session) awaitFailure(ctx context.Context, own runTask) error {
	return s.follow(ctx, &own, func(_ *store.Snapshot, t *object.Task) (bool, error) {
		endedItself := t.Status.State == swarm.TaskStateComplete || t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
		if !endedItself && object.Ended(t.DesiredState) {
			return true, fmt.Errorf("the swarm has stopped the command: node %s is down or drained, or a volume moves", own.node)
		}
		if !endedItself {
			return false, nil
		}
		if t.RunningSince != 0 || t.Status.State == swarm.TaskStateComplete {
			return true, nil
		}
		// A command that fails at once looks like a start that has failed, after which no output ends.
		c, err := s.api.inspect(ctx, own)
		if err != nil {
			return true, fmt.Errorf("the task has failed (%s), and node %s does not say more: %w", t.Status.Err, own.node, err)
		}
		if !hasStarted(c) {
			return true, notStarted(t)
		}
		return true, nil
	})
}

// follow calls look with a task of the run after each change, until that says it is done. If own has
// no ID, it gets that of the first task. The user is told why the task waits.
func (s *session) follow(ctx context.Context, own *runTask, look func(*store.Snapshot, *object.Task) (done bool, _ error)) error {
	state, err := s.api.State.Swarm.Store(ctx)
	if err != nil {
		return err
	}
	for told := ""; ; {
		ch := state.Since(0)
		for t := range ch.Snapshot.Tasks.By(store.ByService, own.run) {
			own.id = cmp.Or(own.id, t.ID)
		}
		_, exists := ch.Snapshot.Services.Get(own.run)
		t, hasTask := ch.Snapshot.Tasks.Get(own.id)
		if !exists || !hasTask && own.id != "" {
			return errors.New("the command is stopped, because its job was removed")
		}
		if hasTask {
			if done, err := look(ch.Snapshot, t); done {
				return err
			}
			if t.Reason != object.ReasonNone && !t.Says(told) {
				told = t.Status.Err
				s.note(told)
			}
		}
		select {
		case <-ch.Changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
