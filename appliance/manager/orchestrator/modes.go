package orchestrator

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/base"
	"skep/appliance/manager/updater"
	"skep/store/object"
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

func (r *round) paused() bool { return updater.Paused(r.svc.UpdateStatus) }

// replicated adds or removes slots until their number is that of the spec.
func (r *round) replicated() {
	want := 1
	if n := r.svc.Spec.Mode.Replicated.Replicas; n != nil {
		want = int(min(*n, maxSlots))
	}
	var slots []*slot
	for _, s := range r.slots {
		if !s.leaving {
			slots = append(slots, s)
		}
	}
	if len(slots) > want {
		for _, s := range surplus(slots, want) {
			r.remove(s)
		}
	}
	r.count(slots)
	for _, s := range slots {
		if !s.leaving {
			r.supervise(s)
		}
	}
	r.begin(min(want-len(slots), r.vacancies(slots)), maxSlots)
}

// begin creates a task in each of the n lowest free slots, up to the number last.
func (r *round) begin(n, last int) {
	if n <= 0 {
		return
	}
	used := make(map[int]*slot, len(r.slots))
	for _, s := range r.slots {
		used[s.number] = s
	}
	for number := 1; n > 0 && number <= last; number++ {
		s := used[number]
		switch {
		case s == nil:
			s = &slot{number: number}
			r.slots = append(r.slots, s)
		case s.leaving: // its tasks are being removed; the new one waits for them
			s.leaving = false
		default:
			continue
		}
		r.create(s, r.task(s))
		n--
	}
	r.sort()
}

// vacancies returns how many more tasks may be created for the service now.
func (r *round) vacancies(slots []*slot) int {
	waiting, starting := 0, 0
	for _, s := range slots {
		for _, a := range s.attempts {
			switch rank := object.Rank(a.Status.State); {
			case !a.wanted() || rank >= object.Rank(swarm.TaskStateRunning):
			case rank < object.Rank(swarm.TaskStateAssigned):
				waiting++
			default:
				starting++
			}
		}
	}
	return max(0, min(unplaced-waiting, coming*max(1, r.snap.Nodes.Len())-waiting-starting))
}

// surplus returns the slots to remove so that keep are left: first those that do not run, then
// those on the nodes that have the most, the highest numbers first.
func surplus(slots []*slot, keep int) []*slot {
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
		return cmp.Or(cmp.Compare(a.nth, b.nth), cmp.Compare(a.number, b.number))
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
		have[s.node] = s
	}
	for n := range r.snap.Nodes.All() {
		s := have[n.ID]
		if s == nil {
			s = &slot{node: n.ID}
		} else {
			delete(have, n.ID)
		}
		switch {
		case s.done:
		case !r.fit(n):
			s.frozen = true
			for _, a := range s.attempts {
				r.desire(a, swarm.TaskStateShutdown)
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

// fit reports whether a node is one that the global service is to run on.
func (r *round) fit(n *object.Node) bool {
	return n.Spec.Availability != swarm.NodeAvailabilityDrain &&
		n.Status.State != swarm.NodeStateDown &&
		r.placeable(n)
}

// placeable reports whether the service's placement allows a node.
func (r *round) placeable(n *object.Node) bool {
	p := r.svc.Spec.TaskTemplate.Placement
	if p == nil {
		return true
	}
	return object.Match(r.constraints, n) && (len(p.Platforms) == 0 ||
		slices.ContainsFunc(p.Platforms, func(want swarm.Platform) bool {
			return base.PlatformMatches(want, n.Description.Platform)
		}))
}
