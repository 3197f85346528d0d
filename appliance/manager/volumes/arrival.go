package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
	rules "skep/store/volumes"
)

// A move takes a volume to a new home, the node that has its data and runs its tasks. The move has succeeded only
// when the tasks run there, so the leader watches their start. Meanwhile the record names the old home in Left, and
// the time of the change in Arrived.
//
// There are two ways back. If the new home never opens the volume, the old home's closed directory is reopened. If
// the new home opens it but the tasks do not start, a second move copies the data back.

const (
	// maxRefusals is how many tasks the new home may fail to start. The first may be bad luck.
	maxRefusals = 2
	// placeWithin is how long a task may wait for the scheduler after a move.
	placeWithin = time.Minute
	// startWithin is how long the start of the tasks is watched. It includes the pull of their images.
	startWithin = 10 * time.Minute
)

// followArrival watches a volume after a move, and takes it back to the old home if the new one does not work. Like
// all methods of a round, it changes only the draft v of the record.
func (mv *mover) followArrival(v *object.Volume) {
	// While no task has run there, going back loses nothing, and needs no answer from the new home.
	if old := mv.closedHome(v); old != "" {
		if failed := v.Error != "" || mv.longAway(v.Home); failed {
			mv.reopen(v, old)
			return
		}
	}
	if v.Left == "" {
		return // no move is being watched
	}
	started, why := mv.outcome(v)
	noWayBack := v.Move != nil || mv.gone(v.Left)
	canMoveBack := mv.up(v.Left) && mv.confirmed(v)
	switch {
	case started:
		v.MoveFailures = 0
	case noWayBack || mv.elapsed(v.Arrived, startWithin):
		// The move cannot be undone, or is so long ago that a failure is no longer blamed on it.
	case why != "" && canMoveBack:
		mv.moveBack(v, why)
		return
	default:
		return // the outcome is open
	}
	rules.EndArrival(v)
}

// closedHome returns the old home of a move while the new home has not yet opened the volume, and otherwise "". No
// task has been assigned since the old home was closed, so that node still has every write.
func (mv *mover) closedHome(v *object.Volume) string {
	if v.Origin != object.OriginCopy || rules.Chosen(mv.snap, v) {
		return ""
	}
	for _, c := range v.Copies {
		d := mv.dirOn(v, c.Node)
		justLeft := d != nil && d.Epoch+1 == v.Epoch
		if justLeft && formerHome(&c, d) {
			return c.Node
		}
	}
	return ""
}

// reopen makes the node that a move has left the home again.
func (mv *mover) reopen(v *object.Volume, old string) {
	why := fmt.Sprintf("%s could not open the volume: %s", mv.name(v.Home), cmp.Or(v.Error, "that node is not connected"))
	rules.Rehome(v, old, object.OriginHome)
	// The other node may have begun its epoch without the leader hearing of it. Marking the old home as
	// chosen has that directory set aside, and no user is asked.
	rules.Choose(mv.snap, v)
	rules.NoteFailure(v, why, mv.now)
}

// outcome reports whether the tasks of a volume have started since its move, or why they cannot. It returns false and
// "" while it is too early to say.
func (mv *mover) outcome(v *object.Volume) (started bool, why string) {
	onNewHome := func(t *object.Task) bool {
		return slices.ContainsFunc(t.Volumes, func(tv object.TaskVolume) bool { return tv.ID == v.ID && tv.Epoch == v.Epoch })
	}
	tasks := mv.tasksOf(v)
	ran := map[string]bool{} // by service
	for _, t := range tasks {
		// An exit code says nothing: a container that cannot be started has one, too.
		cameUp := t.RunningSince != 0 || t.Status.State == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateComplete
		if onNewHome(t) && cameUp {
			ran[t.ServiceID] = true
		}
	}
	var waiting, refusals int
	for _, t := range tasks {
		refused := t.Status.State == swarm.TaskStateRejected || t.Status.State == swarm.TaskStateFailed
		unplaced := t.Status.State == swarm.TaskStatePending && t.Status.Err != ""
		awaitsPlace := wanted(t) && unplaced
		switch {
		case ran[t.ServiceID]:
			// Whatever fails after that is not the fault of the move.
		case onNewHome(t) && refused:
			refusals++
			why = t.Status.Err
		case awaitsPlace && mv.elapsed(v.Arrived, placeWithin):
			// The scheduler finds no place for it on the new home.
			return false, t.Status.Err
		case wanted(t):
			waiting++
		}
	}
	lastTry := refusals > 0 && waiting == 0 // the restart policy makes no further task
	if refusals >= maxRefusals || lastTry {
		return false, cmp.Or(why, "its task has failed")
	}
	return waiting == 0 && v.Origin == "", ""
}

// moveBack begins an ordinary move to the home that was left, so nothing is lost if some task has written.
func (mv *mover) moveBack(v *object.Volume, why string) {
	back := object.VolumeMove{
		ID: fmt.Sprintf("%s-%d", v.ID, mv.snap.Index), To: v.Left, Phase: object.MoveCopying, Started: mv.now.UnixNano(),
		Back: fmt.Sprintf("its task did not start on %s: %s", mv.name(v.Home), why),
	}
	for _, m := range mv.group(v) {
		onSameHome := m.Home == v.Home && !m.Removing
		if onSameHome && m.Move == nil {
			m.Move = new(back)
			rules.EndArrival(m)
		}
	}
}
