package scheduler

// A stop-first update keeps the old task of a slot until the new one is prepared on its node. The two
// never run together, so the new one is placed as if the old one were gone.

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
)

// outgoing returns the task that will stop before t starts, and is still to run, or nil.
func (m *mirror) outgoing(t *object.Task) *object.Task {
	if t.DesiredState != swarm.TaskStateReady || t.Rebalanced {
		return nil
	}
	for o := range m.snap.TasksIn(t.ServiceID, store.SlotOf(t)) {
		if !holds(o) || !wanted(o) || m.nodes[o.NodeID] == nil {
			continue
		}
		if svc, ok := m.snap.Services.Get(t.ServiceID); ok && !replace.StartsFirst(m.snap, svc) {
			return o
		}
	}
	return nil
}

// leaveOut stops counting the outgoing tasks among those that are to run, until restore is called. It
// returns them by their successors.
func (s *Scheduler) leaveOut(tasks []*object.Task) (outgoing map[*object.Task]*object.Task, restore func()) {
	outgoing = map[*object.Task]*object.Task{}
	for _, t := range tasks {
		if len(outgoing) == loop.UnitLimit {
			break // one plan places no more
		}
		if old := s.mirror.outgoing(t); old != nil {
			outgoing[t] = old
			s.idlest.items = nil // its numbers may only grow
		}
	}
	count := func(by int) {
		for _, old := range outgoing {
			s.mirror.nodes[old.NodeID].count(s.mirror.demand(groupOf(old)), by)
		}
	}
	count(-1)
	return outgoing, func() { count(1) }
}

// takesRoom reports whether a task keeps others off its node.
func (d *demand) takesRoom() bool {
	return len(d.ports) > 0 || d.reserved.CPU > 0 || d.reserved.Memory > 0 || len(d.reserved.Generic) > 0 || len(d.devices.uses) > 0
}

// placeInstead assigns a task that may have the ports and reservations of old. No other task may: it
// could start while old still runs.
func (s *Scheduler) placeInstead(t, old *object.Task, d *demand, now time.Time, c *loop.Changes) {
	n, had := s.mirror.nodes[old.NodeID], s.mirror.demand(groupOf(old))
	n.use(had, -1)
	defer n.use(had, 1)
	if !s.placeBound(t, d, now, c) {
		s.many(groupOf(t), []*object.Task{t}, len(c.Update)+1, now, c)
	}
}
