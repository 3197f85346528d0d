package orchestrator

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// handOver takes the next step of a move that package rebalancer has begun by giving the slot a
// second task, on the target node. It reports whether both tasks have to stay for now.
//
// The old task stops when the new one runs or, with stop-first, when the new one is prepared. A move
// that does not get that far is given up, and has cost nothing.
func (r *round) handOver(s *slot) (waits bool) {
	var old, next *attempt
	for _, a := range s.attempts {
		if a.wanted() {
			old, next = next, a
		}
	}
	if next == nil || !next.Rebalanced {
		return false
	}
	state := object.Rank(next.Status.State)
	if why := next.Status.Err; why != "" && state < object.Rank(swarm.TaskStateAssigned) {
		r.desire(next, swarm.TaskStateShutdown) // its node is no longer fit, and it can have no other
		next.Explain(object.ReasonOther, why)
		return false
	}
	if old == nil || r.dirty(old.Task) || r.dirty(next.Task) {
		return false
	}
	enough := swarm.TaskStateReady
	if r.startFirst() {
		enough = swarm.TaskStateRunning
	}
	switch until := next.CreatedAt.Add(evacuation); {
	case state >= object.Rank(enough) && !object.Ended(next.Status.State) && !next.moving && !r.held(next):
		r.desire(old, swarm.TaskStateShutdown)
	case until.After(r.now):
		s.dueAt(until)
		return true
	default:
		r.desire(next, swarm.TaskStateShutdown)
	}
	return false
}

// after returns the attempt that follows another one. A move that was given up does not count.
func (s *slot) after(a *attempt) *attempt {
	for _, o := range s.attempts[slices.Index(s.attempts, a)+1:] {
		if o.wanted() || !o.Rebalanced {
			return o
		}
	}
	return nil
}
