package orchestrator

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/bindpaths"
	"skep/store/object"
	"skep/store/rollout"
)

const (
	// unplaced is how many tasks of a service may wait for a node. Further slots get a task
	// when some of these are placed. It bounds the cost of a service that fits nowhere.
	unplaced = 1000
	// coming is how many tasks of a service may be starting for each node of the swarm: more
	// than a node starts at once.
	coming = 100
	// maxSlots is the highest number of a slot.
	maxSlots = 1 << 30
)

func (r *round) paused() bool { return rollout.Paused(r.svc.UpdateStatus) }

func (r *round) rollsBack() bool {
	return r.svc.UpdateStatus != nil && r.svc.UpdateStatus.State == swarm.UpdateStateRollbackStarted
}

// replicated adds or removes slots until their number is that of the spec.
func (r *round) replicated() {
	want := 1
	if n := r.svc.Spec.Mode.Replicated.Replicas; n != nil {
		want = int(min(*n, maxSlots))
	}
	var slots []*slot
	for _, s := range r.slots {
		if !s.leaving {
			s.counts.taken = 1
			slots = append(slots, s)
		}
	}
	have := len(slots) + r.idle.total.taken
	r.needsAllSlots = have > want // surplus compares all slots
	if len(slots) > want {
		for _, s := range r.surplus(slots, want) {
			r.remove(s)
		}
	}
	r.countMoves(slots)
	for _, s := range slots {
		if !s.leaving {
			r.supervise(s)
		}
	}
	r.fillSlots(min(want-have, r.vacancies(slots)), maxSlots)
}

// fillSlots creates a task in each of the n lowest free slots, up to the number last. A slot is
// free if it has no tasks, or only tasks that are being removed.
func (r *round) fillSlots(n, last int) {
	r.rewindToFreeSlots()
	sorted := r.slots // claim appends to r.slots, out of order
	for n > 0 && r.idle.takenUpTo < last {
		r.idle.takenUpTo++
		s := r.claim(sorted, store.SlotKey{Number: r.idle.takenUpTo})
		if s == nil {
			continue
		}
		s.leaving = false // the new task waits for those that are being removed
		r.create(s, r.task(s))
		n--
	}
	r.sort()
}

// rewindToFreeSlots lowers takenUpTo below each awake slot that is free.
func (r *round) rewindToFreeSlots() {
	for k := range r.awake {
		if s := find(r.slots, k); s == nil || s.leaving {
			r.idle.takenUpTo = max(0, min(r.idle.takenUpTo, k.Number-1))
		}
	}
}

// claim returns the slot k if it is free, and nil if it is taken. A free slot that is not among
// the sorted slots of the round is appended to r.slots.
func (r *round) claim(sorted []*slot, k store.SlotKey) *slot {
	if s := find(sorted, k); s != nil {
		if !s.leaving {
			return nil
		}
		return s
	}
	entry, isIdle := r.idle.slots[k]
	switch {
	case !isIdle: // it has no tasks
		r.slots = append(r.slots, &slot{SlotKey: k})
	case entry.counts.taken > 0:
		return nil
	default: // its tasks are being removed: wake it
		r.idle.remove(k)
		r.gather(r.snap.TasksIn(r.svc.ID, k))
	}
	return r.slots[len(r.slots)-1]
}

// find returns one of the ordered slots, or nil.
func find(slots []*slot, k store.SlotKey) *slot {
	if i, ok := slices.BinarySearchFunc(slots, k, (*slot).Compare); ok {
		return slots[i]
	}
	return nil
}

// vacancies returns how many more tasks may be created for the service now.
func (r *round) vacancies(slots []*slot) int {
	waiting, starting := r.idle.total.waiting, r.idle.total.starting
	for _, s := range slots {
		for _, a := range s.attempts {
			switch rank := object.Rank(a.Status.State); {
			case !a.wanted() || rank >= object.Rank(swarm.TaskStateRunning):
			case rank < object.Rank(swarm.TaskStateAssigned):
				s.counts.waiting++
			default:
				s.counts.starting++
			}
		}
		waiting += s.counts.waiting
		starting += s.counts.starting
	}
	return max(0, min(unplaced-waiting, coming*max(1, r.snap.Nodes.Len())-waiting-starting))
}

// surplus returns the slots to remove so that keep are left: first those that do not run, then
// those on the nodes that have the most, the highest numbers first. With a swarm volume for
// each slot, only the numbers count.
func (r *round) surplus(slots []*slot, keep int) []*slot {
	if r.volumePerSlot(slots) {
		return slots[keep:]
	}
	type ranked struct {
		*slot
		nth int // how many slots of the service its node has before it
	}
	on := map[string]int{}
	list := make([]ranked, len(slots))
	for i, s := range slots {
		list[i] = ranked{slot: s, nth: 1 << 30}
		if !s.running() {
			continue
		}
		for _, a := range s.attempts {
			if a.wanted() && a.Status.State == swarm.TaskStateRunning {
				list[i].nth = on[a.NodeID]
				on[a.NodeID]++
				break
			}
		}
	}
	slices.SortStableFunc(list, func(a, b ranked) int {
		return cmp.Or(cmp.Compare(a.nth, b.nth), cmp.Compare(a.Number, b.Number))
	})
	var out []*slot
	for _, s := range list[keep:] {
		out = append(out, s.slot)
	}
	return out
}

// global makes a slot for each fit node.
func (r *round) global() {
	have := map[string]*slot{}
	for _, s := range r.slots {
		have[s.Node] = s
	}
	for n := range r.nodes {
		s := have[n.ID]
		if s == nil {
			s = &slot{SlotKey: store.SlotKey{Node: n.ID}}
		} else {
			delete(have, n.ID)
		}
		switch {
		case s.done:
		case !r.fit(n):
			s.frozen = true
			for _, a := range s.attempts {
				if !r.outlastsOutage(s, a) {
					r.desire(a, swarm.TaskStateShutdown)
				}
			}
		case n.Spec.Availability == swarm.NodeAvailabilityPause || n.Status.State != swarm.NodeStateReady:
			s.frozen = true
		case s.newest() == nil:
			if len(s.attempts) == 0 {
				r.slots = append(r.slots, s)
			}
			s.leaving = false
			r.create(s, r.task(s))
		default:
			r.supervise(s)
		}
	}
	for _, s := range have { // slots of removed nodes
		r.remove(s)
	}
	r.sort()
}

// nodes yields the nodes whose slots are awake.
func (r *round) nodes(yield func(*object.Node) bool) {
	if r.awake == nil {
		r.snap.Nodes.All()(yield)
	}
	for k := range r.awake {
		if n, ok := r.snap.Nodes.Get(k.Node); ok && !yield(n) {
			return
		}
	}
}

// fit reports whether a node is one that the global service is to run on.
func (r *round) fit(n *object.Node) bool {
	return n.Spec.Availability != swarm.NodeAvailabilityDrain &&
		n.Status.State != swarm.NodeStateDown &&
		r.placeable(n) && !r.lacksPath(n)
}

// lacksPath reports whether a task could not start on a node for want of a bind mount's path. A task that runs there
// has its mounts, and stays.
func (r *round) lacksPath(n *object.Node) bool {
	if !bindpaths.Of(r.snap, r.svc.Spec.Labels, &r.svc.Spec.TaskTemplate).Exclude(n.ID) {
		return false
	}
	for t := range r.snap.TasksIn(r.svc.ID, store.SlotKey{Node: n.ID}) {
		if t.Status.State == swarm.TaskStateRunning {
			return false
		}
	}
	return true
}

// placeable reports whether the service's placement allows a node. The API has validated the
// constraints. Should one be invalid anyway, it stops no task, and the scheduler reports it.
func (r *round) placeable(n *object.Node) bool {
	why := r.placement.Check(n)
	return why == object.NoMisfit || why == object.InvalidConstraint
}
