package volumes

import (
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/homes"
	"skep/store/object"
	"skep/store/pace"
	rules "skep/store/volumes"
)

// When a user drains a node, its tasks can leave only together with their volumes. This file starts those moves, and
// retries them with a backoff. Until a volume can leave, its tasks keep running on the drained node.
//
// A volume's home is the node that has its data. The volumes that tasks mount together are a group, and move together.
// The functions here only change drafts, working copies of the volumes' records, which [pass.decide] then stores.

const (
	// drainRetry is the delay after a failed move from a drained node. Each attempt may restart the tasks, so it doubles
	// up to maxDrainRetry.
	drainRetry    = 5 * time.Minute
	maxDrainRetry = 6 * time.Hour
	// keepMoveError is how long a record keeps the error of a failed move.
	keepMoveError = time.Hour
)

// drained reports whether a user wants a node emptied. That is not so if it is drained only for a reboot.
func (e *evidence) drained(node string) bool {
	n, ok := e.snap.Nodes.Get(node)
	return ok && n.Spec.Availability == swarm.NodeAvailabilityDrain && !homes.Restarting(n)
}

// mustLeave reports whether the home of v is drained, or no longer meets the constraints of a service that mounts v.
func (e *evidence) mustLeave(v *object.Volume) bool {
	n, ok := e.snap.Nodes.Get(v.Home)
	return e.drained(v.Home) || ok && slices.ContainsFunc(e.usage.Group(v), func(m *object.Volume) bool { return e.usage.Excludes(m, n) })
}

// drain starts to move a volume that has to leave its node, together with the other volumes of its group. If the volume
// may stay, it clears the history of failed moves.
func (mv *mover) drain(v *object.Volume) {
	// A shutdown moves the volume itself, once its writers have stopped (handOver).
	leavesNow := mv.leavesForMaintenance(v) && mv.inMaintenanceWithoutShutdown(v.Home)
	if !mv.mustLeave(v) && !leavesNow {
		if atRest := v.Move == nil && v.Left == ""; atRest {
			v.MoveFailures = 0 // a user who drains the node again has probably fixed something, and should not wait
		}
		if v.MoveError != "" && mv.elapsed(v.MoveFailed, keepMoveError) {
			v.MoveError = ""
			v.MoveFailed = 0
			v.MoveFailures = 0
		}
		return
	}
	group := slices.DeleteFunc(mv.group(v), func(m *object.Volume) bool { return m.Home != v.Home || m.Removing })
	if slices.ContainsFunc(group, func(m *object.Volume) bool { return !mv.mayStartMove(m) }) {
		shareObstacle(group)
		return // they move together or not at all
	}
	to, why := mv.nextHome(group)
	if to != "" {
		id := fmt.Sprintf("%s-%d", v.ID, mv.snap.Index)
		why = mv.begin(group, object.VolumeMove{ID: id, To: to, Phase: object.MoveCopying, Drain: true, Started: mv.now.UnixNano()})
	}
	for _, m := range group {
		m.MoveError = why
		m.MoveFailed = 0
	}
}

// begin starts a move of a group, unless something already blocks that move, in which case it returns the reason.
// Without this check, each pass would abandon the move and start it again, and the loop would do nothing else.
func (mv *mover) begin(group []*object.Volume, move object.VolumeMove) (why string) {
	for _, m := range group {
		m.Move = new(move)
	}
	i := slices.IndexFunc(group, mv.blocked)
	if i < 0 {
		return ""
	}
	why, _ = mv.moveObstacle(group[i])
	for _, m := range group {
		m.Move = nil
	}
	return why
}

// shareObstacle copies the reason why one volume cannot move to the other volumes of its group. A task may keep running
// on a drained node only if each of its volumes has such a reason ([rules.Stranded]).
func shareObstacle(group []*object.Volume) {
	i := slices.IndexFunc(group, func(m *object.Volume) bool { return m.MoveError != "" && m.Move == nil })
	for _, m := range group {
		staysWithoutReason := m.MoveError == "" && m.Move == nil
		if i >= 0 && staysWithoutReason {
			m.MoveError = group[i].MoveError
		}
	}
}

// mayStartMove reports whether a move of a volume may start now.
func (mv *mover) mayStartMove(v *object.Volume) bool {
	pause := pace.Backoff{First: drainRetry, Max: maxDrainRetry}.After(v.MoveFailures - 1)
	ready := v.Move == nil && mv.polled(v) && mv.confirmed(v)
	return ready && (v.MoveFailures == 0 || mv.elapsed(v.MoveFailed, pause))
}

// group returns the drafts of the volumes that must share a home with v.
func (e *evidence) group(v *object.Volume) []*object.Volume {
	group := e.usage.Group(v)
	for i, m := range group {
		group[i] = e.byID[m.ID]
	}
	return group
}

// hasCompleteCopy reports whether the record lists a complete, usable copy of v on a node.
func hasCompleteCopy(v *object.Volume, node string) bool {
	c := rules.CopyOn(v, node)
	return c != nil && rules.Usable(*c)
}
