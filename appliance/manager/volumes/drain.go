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
func (r *round) drained(node string) bool {
	n, ok := r.snap.Nodes.Get(node)
	return ok && n.Spec.Availability == swarm.NodeAvailabilityDrain && !homes.Restarting(n)
}

// drain begins to move a volume from a drained node, with those that tasks mount together with it.
func (r *round) drain(v *object.Volume) {
	if !r.drained(v.Home) {
		if atRest := v.Move == nil && v.Left == ""; atRest {
			v.MoveFailures = 0 // a user who drains the node again has mended something, and should not wait
		}
		if v.MoveError != "" && r.elapsed(v.MoveFailed, forget) {
			v.MoveError = ""
			v.MoveFailed = 0
			v.MoveFailures = 0
		}
		return
	}
	group := slices.DeleteFunc(r.group(v), func(m *object.Volume) bool { return m.Home != v.Home || m.Removing })
	if slices.ContainsFunc(group, func(m *object.Volume) bool { return !r.mayLeave(m) }) {
		shareObstacle(group)
		return // they move together or not at all
	}
	to, why := r.nextHome(group)
	if to != "" {
		id := fmt.Sprintf("%s-%d", v.ID, r.snap.Index)
		why = r.begin(group, object.VolumeMove{ID: id, To: to, Phase: object.MoveCopying, Drain: true, Started: r.now.UnixNano()})
	}
	for _, m := range group {
		m.MoveError = why
		m.MoveFailed = 0
	}
}

// begin starts a move of a group, or returns why it could not go on. The next decision would give such a move up and
// begin it again, and the loop would do nothing else.
func (r *round) begin(group []*object.Volume, move object.VolumeMove) (why string) {
	for _, m := range group {
		m.Move = new(move)
	}
	i := slices.IndexFunc(group, r.blocked)
	if i < 0 {
		return ""
	}
	why, _ = r.obstacle(group[i])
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
		if i >= 0 && m.MoveError == "" && m.Move == nil {
			m.MoveError = group[i].MoveError
		}
	}
}

// mayLeave reports whether a move of a volume may begin now.
func (r *round) mayLeave(v *object.Volume) bool {
	pause := min(moveAgain<<min(max(v.MoveFailures-1, 0), 16), lastMoveAgain)
	ready := v.Move == nil && r.surveyed(v) && r.confirmed(v)
	noneCounted := v.MoveFailures == 0 && r.snap.Cluster().Level() >= rules.LineageFormat // an earlier level stores no count
	return ready && (noneCounted || r.elapsed(v.MoveFailed, pause))
}

// group returns the drafts of the volumes that must share a home with v.
func (r *round) group(v *object.Volume) []*object.Volume {
	group := r.usage.Group(v)
	for i, m := range group {
		group[i] = r.byID[m.ID]
	}
	return group
}

func wholeCopy(v *object.Volume, node string) bool {
	c := rules.CopyOn(v, node)
	return c != nil && rules.Usable(*c)
}
