package scheduler

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
)

// placeWithData assigns a task to a node that has its data, or lets it wait for one. It returns false
// if the task is to be placed like any other.
//
// The slot's latest data comes first, even if a partner runs elsewhere: to join the partner would be
// to start on other data. A partner comes before data that the slot has left, so that services which
// lose their node move together.
func (s *Scheduler) placeWithData(t *object.Task, d *demand, now time.Time, c *loop.Changes) bool {
	traces, partners := homes.Of(s.mirror.snap, t), s.partnersOf(t)
	inherited := len(traces) > 0 && homes.Inherited(s.mirror.snap, traces[0])
	if inherited && s.placeWithPartner(t, d, partners, now, c) {
		return true // the data of a removed service is older than that of one that exists
	}
	if len(traces) > 0 && s.placeAtHome(t, d, traces[0], now, c) || s.placeWithPartner(t, d, partners, now, c) {
		return true
	}
	suits := s.suitsAll(d, partners)
	for _, trace := range traces {
		if n := s.mirror.nodes[trace.Task.NodeID]; n != nil && d.check(n) == fit && suits(n) == fit {
			s.assign(t, n, d, msgAssigned, now, c)
			return true
		}
	}
	return len(traces) == 0 && s.awaitStack(t, now) || s.placeFirst(t, d, partners, now, c)
}

// placeAtHome assigns a task to the node of its latest trace, or lets it wait for that. It returns
// false if the task has to move.
func (s *Scheduler) placeAtHome(t *object.Task, d *demand, home homes.Trace, now time.Time, c *loop.Changes) bool {
	n := s.mirror.nodes[home.Task.NodeID]
	if n == nil {
		return false
	}
	if d.check(n) == fit {
		s.assign(t, n, d, msgAssigned, now, c)
		return true
	}
	why := s.mirror.awaited(t, d, n, now)
	if !why.waits() {
		return false
	}
	r := s.waitFor(t, n, why.forNode(n.node, labelspec.DescribeData(homes.Name(s.mirror.snap, home))), now, c)
	r.stale = r.stale || why.timed
	return true
}

// waitFor lets a task wait until a node changes.
func (s *Scheduler) waitFor(t *object.Task, n *candidateNode, why wait, now time.Time, c *loop.Changes) *refusal {
	s.refuse(t, groupOf(t), why, now, c)
	r := s.mirror.stuck[groupOf(t)]
	if !slices.Contains(r.homes, n.node.ID) {
		r.homes = append(r.homes, n.node.ID)
	}
	return r
}

// awaited returns why a task waits for its home, which is not fit. It is zero if the task has
// to move.
func (m *mirror) awaited(t *object.Task, d *demand, home *candidateNode, now time.Time) wait {
	switch n := home.node; {
	case d.cluster || !d.placement.Allows(n) || !hasPlugins(n, d.plugins):
		return wait{}
	case homes.Restarting(n):
		return lasting("it is in maintenance")
	case homes.Late(m.snap, n, now) && n.Spec.Availability != swarm.NodeAvailabilityDrain:
		return wait{reason: object.ReasonUnplaceable, text: string(object.NodeLate), timed: true}
	case n.Status.State == swarm.NodeStateDown && n.Spec.Availability != swarm.NodeAvailabilityDrain && homes.WaitsForNode(m.snap, t):
		return lasting("it is down: drain it to start without that data")
	case n.Status.State == swarm.NodeStateDown || n.Spec.Availability == swarm.NodeAvailabilityDrain:
		return wait{}
	case n.Status.State != swarm.NodeStateReady:
		return lasting("it is not connected")
	case n.Spec.Availability != swarm.NodeAvailabilityActive:
		return lasting("it is paused")
	case home.format < d.format:
		return lasting(olderFormat.explain(1))
	}
	var why wait // it lacks room
	for o := range m.snap.Tasks.By(store.ByNode, home.node.ID) {
		switch {
		case !holds(o):
		case !wanted(o):
			return passing("it has insufficient resources until a task has stopped")
		case o.ServiceID == t.ServiceID && o.Slot == t.Slot:
			why = lasting("it has insufficient resources for the old and the new task at once, use --update-order stop-first")
		}
	}
	return why
}
