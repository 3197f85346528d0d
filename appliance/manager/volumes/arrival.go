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

// A move gives a volume a new home node, the node that has its data and runs its tasks. The move has succeeded only
// when the tasks run there, so the leader watches them start. Meanwhile the record has the old home node in Left, and
// the time of the move in Arrived.
//
// A move can be undone in two ways. If the new node never opens the volume, the closed directory on the old node is
// reopened. If the new node opens it but the tasks do not start, a second move copies the data back.

const (
	// maxStartFailures is the number of tasks that fail to start on the new home before the move is undone. A single
	// failure may have nothing to do with the move.
	maxStartFailures = 2
	// placeWithin is how long a task may wait for the scheduler after a move.
	placeWithin = time.Minute
	// startWithin is how long the start of the tasks is watched. It includes the pull of their images.
	startWithin = 10 * time.Minute
)

// watchStartAfterMove watches a volume after a move, and moves it back if the new home does not work. Like all
// decisions of a pass, it changes only v, the draft of the record.
func (mv *mover) watchStartAfterMove(v *object.Volume) {
	// While no task has run there, going back loses nothing, and needs no response from the new home.
	if old := mv.closedHome(v); old != "" {
		if failed := v.Error != "" || mv.disconnectedTooLong(v.Home); failed {
			mv.reopen(v, old)
			return
		}
	}
	if v.Left == "" {
		return // no move is being watched
	}
	started, why := mv.startOutcome(v)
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
		return // it is too early to say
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

// reopen undoes a move by making the old node the home again.
func (mv *mover) reopen(v *object.Volume, old string) {
	why := fmt.Sprintf("%s could not open the volume: %s", mv.name(v.Home), cmp.Or(v.Error, "that node is not connected"))
	rules.Rehome(v, old, object.OriginHome)
	// The other node may have activated the volume without the leader learning of it. If the old home is marked as
	// chosen, that node's directory is set aside, and does not cause a conflict that a user must resolve.
	rules.Choose(mv.snap, v)
	rules.NoteFailure(v, why, mv.now)
}

// startOutcome reports whether the tasks of a volume have started since its move, or why they cannot. It returns false
// and "" while it is too early to say.
func (mv *mover) startOutcome(v *object.Volume) (started bool, why string) {
	onNewHome := func(t *object.Task) bool {
		return slices.ContainsFunc(t.Volumes, func(tv object.TaskVolume) bool { return tv.ID == v.ID && tv.Epoch == v.Epoch })
	}
	tasks := mv.tasksOf(v)
	ran := map[string]bool{} // by service
	for _, t := range tasks {
		// An exit code does not show that a task has run: a container that cannot be started has one, too.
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
	if refusals >= maxStartFailures || lastTry {
		return false, cmp.Or(why, "its task has failed")
	}
	return waiting == 0 && v.Origin == "", ""
}

// moveBack starts an ordinary move to the previous home. It copies the data, so nothing is lost if a task has written
// to the volume in the meantime.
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
