package orchestrator

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/replace"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/volumes"
)

// outageTime is how long a task that can run nowhere else is kept on a node that has fallen silent.
const outageTime = 5 * time.Minute

// outlastsOutage reports whether a task is kept although its node is down.
//
// A silent node has often lost only its line. If no other node can take the task, replacing it would only restart
// it when the line is back.
func (r *round) outlastsOutage(s *slot, a *attempt) bool {
	n, ok := r.snap.Nodes.Get(a.NodeID)
	if !ok || !fellSilent(n) || !a.runs() || r.dirty(a.Task) {
		return false
	}
	if object.IsJob(r.svc.Spec.Mode) { // its next run, or a release, would wait for the node
		return false
	}
	until := time.Unix(0, n.StateSince).Add(outageTime)
	if !until.After(r.now) || !r.placeable(n) || !r.boundToNode(a.Task) || !r.affordsFailure(s) {
		return false
	}
	s.dueAt(until)
	return true
}

// affordsFailure reports whether the slot fares no worse if its kept task turns out to have died with its machine.
// The restart policy applies to that failure, while a task that is given up is replaced beyond the limit of attempts,
// and a global one even without restarts.
func (r *round) affordsFailure(s *slot) bool {
	if replace.RestartCondition(r.policy()) == swarm.RestartPolicyConditionNone {
		return !object.IsGlobal(r.svc.Spec.Mode)
	}
	limit, tried := replace.MaxAttempts(r.policy()), uint64(0)
	for _, a := range s.attempts {
		if !r.dirty(a.Task) {
			tried++
		}
	}
	return limit == 0 || tried <= limit
}

// fellSilent reports whether a node is down, and neither it nor a user has said that its tasks should end.
func fellSilent(n *object.Node) bool {
	ended := slices.Contains([]object.NodeReason{object.NodeLeft, object.NodeLate, object.NodeNotRestored}, object.NodeReasonOf(n.Status))
	return n.Status.State == swarm.NodeStateDown && !ended && n.Spec.Availability != swarm.NodeAvailabilityDrain
}

// boundToNode reports whether a replacement of the task would have to wait for the task's node. When a volume gets
// another home, [round.displace] stops its tasks.
func (r *round) boundToNode(t *object.Task) bool {
	needsVolumes := volumes.AtHome(r.snap, t) && len(volumes.UsesOf(r.snap, t)) > 0 // a user may have given up an anonymous one
	if object.IsGlobal(r.svc.Spec.Mode) || needsVolumes || homes.Stays(r.snap, t) != "" {
		return true
	}
	for n := range r.snap.Nodes.All() {
		if n.ID != t.NodeID && !r.drained(n.ID) && r.placeable(n) {
			return false
		}
	}
	return true
}
