package scheduler

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
)

// A stop-first update keeps the old task of a slot running until the new one has a node and is prepared there. The
// old task is then outgoing. It still occupies its node, and could keep the new task off it through a host port, a
// reservation, or the spread of replicas. But the two never run together, so the new one is placed as if the old one
// were gone.
//
// With start-first the two do run together, so the old task keeps its room. If it takes none, it is outgoing all the
// same: otherwise it would push its successor to another replica's node, and leave its own without any.
//
// The scheduler keeps its counts for each node in a mirror of the store. This file takes outgoing tasks out of those
// counts while their successors are placed.

// outgoing returns the task that t replaces and need not leave room for, if that task has not been told to stop yet,
// or nil.
func (m *mirror) outgoing(t *object.Task) *object.Task {
	isReady := t.DesiredState == swarm.TaskStateReady
	if t.Rebalanced || !isReady && t.Replaces == "" {
		return nil
	}
	for o := range m.snap.TasksIn(t.ServiceID, store.SlotOf(t)) {
		if !holds(o) || !wanted(o) || m.nodes[o.NodeID] == nil {
			continue
		}
		svc, ok := m.snap.Services.Get(t.ServiceID)
		stopsFirst := ok && isReady && !replace.StartsFirst(m.snap, svc)
		d := m.demand(groupOf(t))
		fitsBeside := o.SpecVersion != t.SpecVersion && !d.takesRoom() && d.maxReplicas == 0
		if stopsFirst || fitsBeside {
			return o
		}
	}
	return nil
}

// leaveOut subtracts the outgoing tasks of the given tasks from their nodes' numbers of tasks, until restore is
// called. The map has the outgoing task for each successor.
func (s *Scheduler) leaveOut(tasks []*object.Task) (outgoing map[*object.Task]*object.Task, restore func()) {
	outgoing = map[*object.Task]*object.Task{}
	for _, t := range tasks {
		if len(outgoing) == loop.UnitLimit {
			break // one plan places no more
		}
		if old := s.mirror.outgoing(t); old != nil {
			outgoing[t] = old
			s.idlest.items = nil // this heap of nodes assumes that their numbers of tasks only grow, so discard it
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

// takesRoom reports whether a task needs ports, resources or devices, and so can keep other tasks off its node.
func (d *demand) takesRoom() bool {
	return len(d.ports) > 0 || d.reserved.CPU > 0 || d.reserved.Memory > 0 || len(d.reserved.Generic) > 0 || len(d.devices.uses) > 0
}

// placeInstead assigns t as if old had already released its ports and reservations. They are released only for this
// call: any other task could start while old still runs.
func (s *Scheduler) placeInstead(t, old *object.Task, d *demand, now time.Time, c *loop.Changes) {
	n := s.mirror.nodes[old.NodeID]
	oldDemand := s.mirror.demand(groupOf(old))
	n.use(oldDemand, -1)
	defer n.use(oldDemand, 1)
	// Unless its data binds t to a node, choose among all nodes, with a limit of one more change.
	if !s.placeBound(t, d, now, c) {
		s.many(groupOf(t), []*object.Task{t}, len(c.Update)+1, now, c)
	}
}
