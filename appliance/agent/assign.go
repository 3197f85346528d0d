package agent

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/appliance/wire"
	"skep/store/object"
	"skep/store/pace"
)

// receiveAssignments collects the parts of a set of assignments, and applies the set when
// it is complete.
func (s *session) receiveAssignments(ctx context.Context, part *wire.Assignments, tasks *errgroup.Group) error {
	if s.pending == nil {
		if !part.Complete && (s.version == "" || part.AppliesTo != s.version) {
			return fmt.Errorf("the manager's changes to the task assignments apply to %q, but this node has version %q of the assignments", part.AppliesTo, s.version)
		}
		s.pending = part
	} else {
		if part.ResultsIn != s.pending.ResultsIn {
			return fmt.Errorf("the manager started a new set of task assignments before it had sent all of version %q", s.pending.ResultsIn)
		}
		s.pending.Items = append(s.pending.Items, part.Items...)
	}
	if part.More {
		return nil
	}
	set := s.pending
	s.pending = nil
	s.agent.assign(ctx, set, tasks)
	s.version = set.ResultsIn
	replace(s.acknowledge, set.ResultsIn)
	return nil
}

// assign stores a set and applies it, also if it cannot be stored: a node with a full disk
// must still stop tasks. An object that cannot be decoded keeps its former
// value; a new task that cannot be decoded is rejected.
func (a *Agent) assign(ctx context.Context, set *wire.Assignments, tasks *errgroup.Group) {
	a.mu.Lock()
	had, items := a.items, map[item]wire.Item{}
	if !set.Complete {
		maps.Copy(items, had)
	}
	a.mu.Unlock()
	for _, i := range set.Items {
		k := item{i.Kind, i.Key}
		if len(i.Data) == 0 {
			delete(items, k)
			continue
		}
		if err := checkItem(i); err != nil {
			a.reject(ctx, k, err)
			if before, ok := had[k]; ok {
				items[k] = before
			}
			continue
		}
		items[k] = i
	}
	a.mu.Lock()
	a.items = items
	retained := a.retained
	a.mu.Unlock()
	if err := a.save(); err != nil {
		a.dropOutdatedFile(ctx, err)
	}
	if !retained && set.Complete {
		a.retain(ctx)
	}
	a.apply(ctx, tasks)
}

// checkItem returns an error if this node cannot use an object. A task in an unknown
// state would never advance.
func checkItem(i wire.Item) error {
	o, err := i.Unpack()
	if err != nil {
		return err
	}
	if t, ok := o.(*object.Task); ok && (object.Rank(t.DesiredState) < 0 || object.Rank(t.Status.State) < 0) {
		return fmt.Errorf("its state %q or desired state %q is unknown", t.Status.State, t.DesiredState)
	}
	return nil
}

// reject logs an object that this node cannot use. A new task gets the status rejected.
func (a *Agent) reject(ctx context.Context, i item, cause error) {
	a.cfg.Logger.ErrorContext(ctx, "could not decode assignment", "kind", string(i.kind), "id", i.key, "err", cause)
	a.mu.Lock()
	defer a.mu.Unlock()
	if i.kind != object.KindTask || a.workers[i.key] != nil {
		return
	}
	a.unsent[i.key] = object.TaskReport{TaskStatus: swarm.TaskStatus{
		Timestamp: time.Now(), State: swarm.TaskStateRejected, Message: "preparing",
		Err: "this node cannot read the task: " + cause.Error(),
	}}
	pace.Signal(a.unsentChanged)
}
