package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/homes"
	"skep/store/object"
)

// placeAtHome assigns a task to a node that has its slot's data, or lets it wait for the one
// that has the latest. It returns false if the task is to be placed like any other.
func (s *Scheduler) placeAtHome(t *object.Task, d *demand, now time.Time, c *loop.Changes) bool {
	for i, trace := range homes.Of(s.mirror.snap, t) {
		n := s.mirror.nodes[trace.Task.NodeID]
		if n == nil {
			continue
		}
		if d.check(n) == fit {
			s.assign(t, n, d, msgAssigned, now, c)
			return true
		}
		if i > 0 {
			continue
		}
		if why := s.mirror.awaited(t, d, n, now); why != "" {
			g, name := groupOf(t), cmp.Or(n.node.Description.Hostname, n.node.ID)
			s.refuse(t, g, fmt.Sprintf("waiting for node %s, which has volume %s: %s", name, homes.Name(s.mirror.snap, trace), why), now, c)
			r := s.mirror.stuck[g]
			if !slices.Contains(r.homes, n.node.ID) {
				r.homes = append(r.homes, n.node.ID)
			}
			r.stale = r.stale || why == object.MessageLate // that wait ends with time
			return true
		}
	}
	return false
}

// awaited returns why a task waits for its home, which is not fit. It is empty if the task has
// to move.
func (m *mirror) awaited(t *object.Task, d *demand, home *candidateNode, now time.Time) string {
	switch n := home.node; {
	case d.invalid || d.cluster || !object.Match(d.constraints, n) || !d.runsOn(n) || !hasPlugins(n, d.plugins):
		return ""
	case homes.Restarting(n):
		return "it is in maintenance"
	case homes.Late(m.snap, n, now) && n.Spec.Availability != swarm.NodeAvailabilityDrain:
		return object.MessageLate
	case n.Status.State == swarm.NodeStateDown || n.Spec.Availability == swarm.NodeAvailabilityDrain:
		return ""
	case n.Status.State != swarm.NodeStateReady:
		return "it is not connected"
	case n.Spec.Availability != swarm.NodeAvailabilityActive:
		return "it is paused"
	case home.format < d.format:
		return olderFormat.explain(1)
	}
	why := "" // it lacks room
	for o := range m.snap.Tasks.By(store.ByNode, home.node.ID) {
		switch {
		case !holds(o):
		case !wanted(o):
			return "it has no room until a task has stopped"
		case o.ServiceID == t.ServiceID && o.Slot == t.Slot:
			why = "it has no room for the old and the new task at once, use --update-order stop-first"
		}
	}
	return why
}
