package volumes

import (
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/homes"
	"skep/store/object"
	rules "skep/store/volumes"
)

const (
	// moveAgain is the pause after a failed move from a drained node. Each attempt may restart
	// the tasks, so it doubles up to lastMoveAgain.
	moveAgain     = 5 * time.Minute
	lastMoveAgain = 6 * time.Hour
	// forget is how long a record tells of a failed move.
	forget = time.Hour
)

// drained reports whether a node is to be emptied. One that only restarts keeps its volumes.
func (e *evidence) drained(node string) bool {
	n, ok := e.snap.Nodes.Get(node)
	return ok && n.Spec.Availability == swarm.NodeAvailabilityDrain && !homes.Restarting(n)
}

// drain begins to move a volume from a drained node, with those that tasks mount together with it.
func (mv *mover) drain(v *object.Volume) {
	if !mv.drained(v.Home) {
		if atRest := v.Move == nil && v.Left == ""; atRest {
			v.MoveFailures = 0 // a user who drains the node again has mended something, and should not wait
		}
		if v.MoveError != "" && mv.elapsed(v.MoveFailed, forget) {
			v.MoveError = ""
			v.MoveFailed = 0
			v.MoveFailures = 0
		}
		return
	}
	group := slices.DeleteFunc(mv.group(v), func(m *object.Volume) bool { return m.Home != v.Home || m.Removing })
	if slices.ContainsFunc(group, func(m *object.Volume) bool { return !mv.mayLeave(m) }) {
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

// begin starts a move of a group, or returns why it could not go on. The next decision would give such a move up and
// begin it again, and the loop would do nothing else.
func (mv *mover) begin(group []*object.Volume, move object.VolumeMove) (why string) {
	for _, m := range group {
		m.Move = new(move)
	}
	i := slices.IndexFunc(group, mv.blocked)
	if i < 0 {
		return ""
	}
	why, _ = mv.obstacle(group[i])
	for _, m := range group {
		m.Move = nil
	}
	return why
}

// shareObstacle gives the reason for which one volume stays to the others of its group. A task runs on a
// drained node only if each of its volumes has one.
func shareObstacle(group []*object.Volume) {
	i := slices.IndexFunc(group, func(m *object.Volume) bool { return m.MoveError != "" && m.Move == nil })
	for _, m := range group {
		staysWithoutReason := m.MoveError == "" && m.Move == nil
		if i >= 0 && staysWithoutReason {
			m.MoveError = group[i].MoveError
		}
	}
}

// mayLeave reports whether a move of a volume may begin now.
func (mv *mover) mayLeave(v *object.Volume) bool {
	pause := min(moveAgain<<min(max(v.MoveFailures-1, 0), 16), lastMoveAgain)
	ready := v.Move == nil && mv.surveyed(v) && mv.confirmed(v)
	noneCounted := v.MoveFailures == 0 && mv.snap.Cluster().Level() >= rules.LineageFormat // an earlier level stores no count
	return ready && (noneCounted || mv.elapsed(v.MoveFailed, pause))
}

// group returns the drafts of the volumes that must share a home with v.
func (e *evidence) group(v *object.Volume) []*object.Volume {
	group := e.usage.Group(v)
	for i, m := range group {
		group[i] = e.byID[m.ID]
	}
	return group
}

func wholeCopy(v *object.Volume, node string) bool {
	c := rules.CopyOn(v, node)
	return c != nil && rules.Usable(*c)
}
