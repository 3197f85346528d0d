package scheduler

// The reasons why a task waits for a swarm volume.

import (
	"fmt"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/volumes"
)

func noRecord(name string) wait {
	return lasting(fmt.Sprintf("the swarm has no volume %s: create it with 'docker volume create -d %s %[1]s'", name, object.VolumeDriver))
}

func unfilled(name string) wait {
	return passing(fmt.Sprintf("volume %s waits for the files of its directory: if 'skep stack deploy' is not uploading them now, run it again", name))
}

func moving(s *store.Snapshot, v *object.Volume) wait {
	if v.Move.Restore != nil {
		return passing(fmt.Sprintf("volume %s is being restored on %s", v.Name, volumes.NodeName(s, v.Move.To)))
	}
	return passing(fmt.Sprintf("volume %s is moving to %s", v.Name, volumes.NodeName(s, v.Move.To)))
}

func apart(s *store.Snapshot, a, b *object.Volume) wait {
	return lasting(fmt.Sprintf("volume %s is on %s and volume %s is on %s, but the task needs both on one node: run 'skep volume move %[3]s %[2]s'",
		a.Name, volumes.NodeName(s, a.Home), b.Name, volumes.NodeName(s, b.Home)))
}

// unmountable returns why a volume is not [volumes.Mountable].
func unmountable(s *store.Snapshot, v *object.Volume) wait {
	home := volumes.NodeName(s, v.Home)
	switch {
	case v.Removing:
		return passing(fmt.Sprintf("volume %s is being removed", v.Name))
	case v.Rival != "":
		return lasting(fmt.Sprintf("volume %s is on both %s and %s: choose one with 'skep volume promote %[1]s --node NODE'", v.Name, home, volumes.NodeName(s, v.Rival)))
	case v.Move != nil:
		return moving(s, v)
	case volumes.AwaitsClone(v):
		return lasting(volumes.WhyNotCloned(v))
	case v.Error != "" && volumes.Unused(v):
		return lasting(fmt.Sprintf("volume %s has no data yet, and will not be started empty: %s", v.Name, v.Error))
	case v.Error != "":
		return lasting(fmt.Sprintf("volume %s cannot be used on %s: %s", v.Name, home, v.Error))
	case !volumes.Up(s, v.Home):
		return lasting(fmt.Sprintf("volume %s is on %s, which %s", v.Name, home, unavailable(s, v.Home)))
	default:
		return passing(fmt.Sprintf("volume %s is being opened on %s", v.Name, home))
	}
}

// unavailable returns why a node takes no tasks, to follow "which".
func unavailable(s *store.Snapshot, id string) string {
	switch n, ok := s.Nodes.Get(id); {
	case !ok:
		return "is no longer in the swarm"
	case homes.Restarting(n):
		return "is in maintenance"
	case n.Status.State == swarm.NodeStateDown:
		return "is down"
	case n.Status.State != swarm.NodeStateReady:
		return "is not connected"
	case n.Spec.Availability == swarm.NodeAvailabilityDrain:
		return "is drained"
	default:
		return "is paused"
	}
}

// keepsTasksOf reports whether a drained node still runs the tasks of a volume that cannot leave it.
// A drain must not take a database down for longer than its move needs.
func keepsTasksOf(n *object.Node, v *object.Volume) bool {
	return isEmptied(n) && volumes.Stranded(v)
}

// isEmptied reports whether a node is connected, and drained for more than a restart.
func isEmptied(n *object.Node) bool {
	return n.Spec.Availability == swarm.NodeAvailabilityDrain && !homes.Restarting(n) && n.Status.State == swarm.NodeStateReady
}

// unfitHome returns why a task cannot be assigned to the home of v now.
func (m *mirror) unfitHome(t *object.Task, d *demand, v *object.Volume) wait {
	n, f := m.nodes[v.Home], notReady
	if n != nil && keepsTasksOf(n.node, v) {
		f = d.checkAvailable(n)
	} else if n != nil {
		f = d.check(n)
	}
	where := fmt.Sprintf("volume %s is on %s", v.Name, volumes.NodeName(m.snap, v.Home))
	advice := ": run 'skep volume move " + v.Name + " NODE'"
	switch {
	case t.NodeID != "" && t.NodeID != v.Home:
		return lasting(where + ", but this task must run on " + volumes.NodeName(m.snap, t.NodeID))
	case f != fit && v.Move != nil:
		return moving(m.snap, v)
	case f == notReady:
		return lasting(where + ", which " + unavailable(m.snap, v.Home))
	case f == noConstraint:
		return lasting(where + ", which does not satisfy the constraints" + advice)
	case f == noPlatform:
		return lasting(where + ", which cannot run the image" + advice)
	case f == noResources:
		return lasting(where + ", which has insufficient resources for the task's reservations")
	case f != fit:
		return lasting(where + ": " + f.explain(1))
	case m.overlaps(t, v):
		return passing(where + ", where the previous task is still stopping")
	default:
		return wait{}
	}
}

// overlaps reports whether a task would start while an earlier one of its slot still has v. The
// orchestrator does not hold it for a task on a node that is down, and that node may return.
func (m *mirror) overlaps(t *object.Task, v *object.Volume) bool {
	shared := volumes.OptionsOf(v).Shared
	svc, ok := m.snap.Services.Get(t.ServiceID)
	inferred := shared && ok && volumes.StopsFirst(m.snap, svc) != ""
	if inferred && m.removedServiceHolds(v) {
		return true // the task may be its successor under another name, and the node lets both write
	}
	if t.DesiredState != swarm.TaskStateRunning {
		return false
	}
	for o := range m.snap.TasksIn(t.ServiceID, store.SlotOf(t)) {
		if o.NodeID == v.Home && holds(o) && !wanted(o) {
			return !shared || inferred
		}
	}
	return false
}

// removedServiceHolds reports whether a task of a service that is being removed still has v.
func (m *mirror) removedServiceHolds(v *object.Volume) bool {
	for o := range m.snap.Tasks.By(store.ByNode, v.Home) {
		if svc, ok := m.snap.Services.Get(o.ServiceID); (!ok || svc.PendingDelete) && holds(o) && volumes.Mounts(o, v.ID) {
			return true
		}
	}
	return false
}
