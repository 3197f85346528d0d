package orchestrator

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/restart"
	"skep/store"
	"skep/store/object"
)

// decide makes one round on some slots of a service. All others are at rest.
func decide(snap *store.Snapshot, id string, awake loop.Slots, others *rest, now time.Time) *round {
	r := &round{snap: snap, now: now, awake: awake, rest: others}
	svc, ok := snap.Services.Get(id)
	r.gather(awake.Tasks(snap, id))
	switch {
	case !ok || svc.PendingDelete:
		r.removeAll()
		if ok && len(r.slots)+len(others.shares) == 0 {
			r.changes.Delete = append(r.changes.Delete, svc)
			for rev := range snap.Revisions.By(store.ByService, id) {
				r.changes.Delete = append(r.changes.Delete, rev)
			}
		}
	case object.IsJob(svc.Spec.Mode):
		r.use(svc)
		r.job()
		r.release()
	case svc.Spec.Mode.Replicated != nil:
		r.use(svc)
		r.replicated()
		r.update()
		r.release()
	case svc.Spec.Mode.Global != nil:
		r.use(svc)
		r.global()
		r.update()
		r.release()
	}
	r.collect()
	return r
}

// round is one decision on one service. Its slots hold the tasks as the
// decision has changed them so far.
type round struct {
	snap        *store.Snapshot
	now         time.Time
	svc         *object.Service
	constraints []object.Constraint
	slots       []*slot // ordered by number, then node
	same        map[uint64]likeness
	room        int // number of further slots that may leave drained nodes now
	changes     loop.Changes
	next        time.Time
	awake       loop.Slots // those that the round began with, empty ones included
	rest        *rest      // the others
	// whole: the decision is about the service as a whole. It holds only if no slot is at rest.
	whole bool
}

func (r *round) use(svc *object.Service) {
	r.svc = svc
	r.same = map[uint64]likeness{}
	if p := svc.Spec.TaskTemplate.Placement; p != nil {
		// The API has checked the constraints. The scheduler reports those that are
		// invalid all the same.
		if cs, err := object.ParseConstraints(p.Constraints); err == nil {
			r.constraints = cs
		}
	}
}

func (r *round) policy() *swarm.RestartPolicy { return r.svc.Spec.TaskTemplate.RestartPolicy }

// removeAll removes every task.
func (r *round) removeAll() {
	for _, s := range r.slots {
		r.remove(s)
	}
}

func (r *round) remove(s *slot) {
	s.leaving = true
	for _, a := range s.attempts {
		r.removeTask(a)
	}
}

func (r *round) removeTask(a *attempt) {
	r.desire(a, swarm.TaskStateRemove)
	// A lost node removes the task when it returns, because its first, complete
	// set of assignments does not have it.
	if r.lost(a.NodeID) {
		r.orphan(a)
	}
}

// release starts tasks that were held at ready.
func (r *round) release() {
	for _, s := range r.slots {
		if s.leaving {
			continue
		}
		for _, a := range s.attempts {
			if a.wanted() && a.DesiredState == swarm.TaskStateReady && r.free(s, a) {
				r.desire(a, swarm.TaskStateRunning)
			}
		}
	}
}

// free reports whether a task that is held at ready may run. Of two held tasks of a
// slot, the later one waits for the other.
func (r *round) free(s *slot, a *attempt) bool {
	var before []*object.Task
	earlier := true
	for _, b := range s.attempts {
		if b == a {
			earlier = false
			continue
		}
		if !r.startFirst() && (earlier || b.DesiredState != swarm.TaskStateReady) {
			before = append(before, b.Task)
		}
	}
	ok, next := restart.Release(r.policy(), a.Task, before, r.lost, r.now)
	s.dueAt(next)
	return ok
}
