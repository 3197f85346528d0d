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
	n, why := s.mirror.atHome(t, d, home, now)
	switch {
	case why.waits():
		r := s.waitFor(t, home.Task.NodeID, why, now, c)
		r.stale = r.stale || why.timed
	case n != nil:
		s.assign(t, n, d, msgAssigned, now, c)
	}
	return why.waits() || n != nil
}

// atHome returns the node of a trace if the task can run there now, or else why the task waits for it. Both are zero if
// the task has to move.
func (m *mirror) atHome(t *object.Task, d *demand, home homes.Trace, now time.Time) (*candidateNode, wait) {
	n, name := m.nodes[home.Task.NodeID], homes.Name(m.snap, home)
	// A service of another name is not meant to get the data on a node that its constraints rule out.
	isUnrelated := n != nil && homes.Inherited(m.snap, home) && !d.placement.Allows(n.node)
	stays := homes.Awaited(m.snap, home) && !isUnrelated
	svc, _ := m.snap.Services.Get(t.ServiceID) // a task with traces has one
	wayOut := "; to start without that data, give the service the label " + labelspec.AddAnywhere(svc.Spec.Labels, home.Volume)
	switch {
	case n == nil && stays:
		return nil, lasting("waiting for " + labelspec.DescribeData(name) + ", whose node is no longer in the swarm" + ifRejoined(name, homes.CanAdopt(&svc.Spec, home.Volume)) + wayOut)
	case n == nil:
		return nil, wait{}
	case stays && n.node.Spec.Labels[labelspec.MissingPrefix+name] != "":
		return nil, lasting("the restore of the swarm has not brought it back").forNode(n.node, labelspec.DescribeData(name))
	case d.check(n) == fit, stays && isEmptied(n.node) && d.checkAvailable(n) == fit:
		return n, wait{}
	}
	why := m.awaited(t, d, n, now)
	if stays && !why.waits() {
		why = lasting(whyUnfit(m.snap, d, n) + wayOut)
	}
	if !why.waits() {
		return nil, wait{}
	}
	return nil, why.forNode(n.node, labelspec.DescribeData(name))
}

// ifRejoined says how to find local data on a machine that has joined again, and so has another ID.
func ifRejoined(name string, canAdopt bool) string {
	if !canAdopt {
		return "; if that machine has joined again, add a constraint for it and the following label"
	}
	return "; if that machine has joined again, run 'skep volume adopt " + name + " --node NODE'"
}

func whyUnfit(s *store.Snapshot, d *demand, n *candidateNode) string {
	if f := d.checkAvailable(n); f != fit && n.node.Status.State == swarm.NodeStateReady {
		return f.explain(1)
	}
	return "it " + unavailable(s, n.node.ID)
}

// placeAsBefore assigns the only task of a service to the node of the previous one, if that is as good as any. The task
// may find an anonymous volume there, of which the managers know nothing.
func (s *Scheduler) placeAsBefore(t *object.Task, d *demand, now time.Time, c *loop.Changes) bool {
	snap := s.mirror.snap
	svc, ok := snap.Services.Get(t.ServiceID)
	if !ok || !object.HasOneTask(&svc.Spec) || t.Replaces == "" || t.Rebalanced {
		return false
	}
	n := s.mirror.nodes[homes.LastNode(snap, t)]
	if n == nil || d.check(n) != fit || n.avoidance(groupOf(t), d, now) >= flaky || s.mirror.cutOff()[n] {
		return false
	}
	s.assign(t, n, d, msgAssigned, now, c)
	return true
}

// waitFor lets a task wait until a node changes.
func (s *Scheduler) waitFor(t *object.Task, node string, why wait, now time.Time, c *loop.Changes) *refusal {
	s.refuse(t, groupOf(t), why, now, c)
	r := s.mirror.stuck[groupOf(t)]
	if !slices.Contains(r.homes, node) {
		r.homes = append(r.homes, node)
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
