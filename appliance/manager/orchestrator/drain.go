package orchestrator

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/replace"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/volumes"
)

// The tasks of a drained node are replaced as in an update of the service: with
// start-first each runs until its replacement does, and the parallelism of the update
// configuration applies. Without an update configuration all move at once.

const (
	// evacuation is how long a drained node keeps a task whose replacement does not
	// start. After it the task stops all the same, so that the node becomes empty.
	evacuation = 10 * time.Minute
	// orphanAfter is how long a node must be down before its tasks are orphaned.
	orphanAfter = 24 * time.Hour
)

// eviction is the decision on a task on a drained node.
type eviction int

const (
	stops    eviction = iota
	stays             // until other slots have moved, or its volume halts
	overlaps          // until its replacement runs
)

// unlimited is more slots than a service can have.
const unlimited = math.MaxInt32

// parallelMoves returns how many slots of a service may move at a time.
func parallelMoves(svc *object.Service) int {
	if c := svc.Spec.UpdateConfig; c == nil || c.Parallelism == 0 {
		return unlimited
	}
	return int(min(cmp.Or(replace.UpdateConfig(svc).Parallelism, unlimited), unlimited))
}

// countMoves sets r.movesLeft, the number of further slots that may move now.
func (r *round) countMoves(slots []*slot) {
	r.movesLeft = parallelMoves(r.svc)
	if r.movesLeft == unlimited {
		return
	}
	r.movesLeft -= r.idle.total.moving
	for _, s := range slots {
		if !s.leaving && r.moves(s) {
			s.counts.moving = 1
			r.movesLeft--
		}
	}
}

// stopping reports whether a task is on its way to stop.
func (r *round) stopping(a *attempt) bool {
	return !a.wanted() && !object.Over(a.Task) && !r.lost(a.NodeID)
}

// moves reports whether a slot has a task that is starting. After evacuation it no longer
// counts, so that others do not wait for it; the time that its predecessor takes to stop
// is not limited.
func (r *round) moves(s *slot) bool {
	for _, a := range s.attempts {
		if !a.wanted() || a.Status.State == swarm.TaskStateRunning || r.awaitsRestart(s, a) {
			continue
		}
		if a.DesiredState == swarm.TaskStateReady && slices.ContainsFunc(s.attempts, r.stopping) {
			return true
		}
		if until := a.CreatedAt.Add(evacuation); until.After(r.now) {
			s.dueAt(until)
			return true
		}
	}
	return false
}

func (r *round) restarting(node string) bool {
	n, ok := r.snap.Nodes.Get(node)
	return ok && homes.Restarting(n)
}

// awaitsRestart reports whether a task has no node because the one with its data restarts, or
// because it waits for a swarm volume.
func (r *round) awaitsRestart(s *slot, a *attempt) bool {
	if a.NodeID != "" || len(s.attempts) < 2 {
		return false
	}
	if len(volumes.UsesOf(r.snap, a.Task)) > 0 {
		return true
	}
	traces := homes.Of(r.snap, a.Task)
	return len(traces) > 0 && r.restarting(traces[0].Task.NodeID)
}

// awaitOrder keeps a task whose replacement could not start. next is that replacement, or nil.
func awaitOrder(s *slot, next *attempt) eviction {
	if next != nil {
		return overlaps
	}
	s.stays = true
	return stays
}

// staysWithData reports whether a task has local data that cannot leave its node, or shares that of a task which does.
func (r *round) staysWithData(t *object.Task) bool {
	if homes.Stays(r.snap, t) != "" {
		return true
	}
	return object.HasOneTask(&r.svc.Spec) && homes.Tie(r.snap, r.svc, t.Slot, t.NodeID) != ""
}

// evict decides on a task whose node is drained.
func (r *round) evict(s *slot, a *attempt) eviction {
	if volumes.AtHome(r.snap, a.Task) {
		if r.restarting(a.NodeID) {
			return stops // its replacement waits for this node
		}
		return stays // see displace
	}
	if !r.restarting(a.NodeID) && r.staysWithData(a.Task) {
		return stays
	}
	if a.Status.State != swarm.TaskStateRunning {
		return stops // it serves nothing
	}
	if r.restarting(a.NodeID) && len(homes.VolumesOf(r.snap, a.Task)) > 0 {
		return stops // its replacement waits for this node
	}
	if next := s.after(a); r.waits && !r.restarting(a.NodeID) && (next == nil || r.held(next)) {
		return awaitOrder(s, next)
	}
	then := stops
	if r.startFirst() {
		then = overlaps
	}
	next := s.after(a)
	if next == nil {
		if r.movesLeft <= 0 {
			s.stays = true
			return stays
		}
		s.revisit = true
		r.movesLeft--
		return then
	}
	until := next.CreatedAt.Add(evacuation)
	if !until.After(r.now) {
		return stops
	}
	if then == overlaps {
		s.dueAt(until)
	}
	return then
}
