package volumes

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
	rules "skep/store/volumes"
)

// A volume's data is on one node, its home. A move changes the home with little downtime: it copies the data to the
// target node while the tasks run (phases copying and copied), stops the tasks (stopping), sends the last changes
// (sent), and then switches the home in one transaction. Until that transaction, giving up leaves the volume on its old
// home.
//
// This file only advances the phase in the volume's record, or abandons the move. steps.go derives the transfers,
// called syncs, from the phase.

// mover is the part of a pass, one iteration of the leader's loop, that starts, advances and undoes moves. A restore
// from a backup is stored as a move, too, with Move.Restore set.
type mover struct {
	*evidence
	*clock
}

// advance takes the move of a volume to its next phase, with the other volumes of that move.
func (mv *mover) advance(v *object.Volume) {
	if v.Move == nil {
		return
	}
	members := mv.members(v)
	all := func(phase object.MovePhase) bool {
		return !slices.ContainsFunc(members, func(m *object.Volume) bool { return m.Move.Phase != phase || !mv.polled(m) })
	}
	why, silently := mv.moveObstacle(v)
	restoreWaits := v.Move.Restore != nil && v.Move.Phase == object.MoveStopping
	switch {
	case why != "" && silently:
		mv.giveUp(members, "")
	case why != "":
		mv.giveUp(members, why)
	case all(object.MoveCopied):
		mv.stopTasks(members)
	case restoreWaits && !mv.inUse(v):
		mv.completeRestore(v) // a restore has no final sync
	case all(object.MoveSent) && !slices.ContainsFunc(members, mv.blocked):
		// The target has all data of all members. They change their home in this one transaction.
		for _, m := range members {
			mv.completeMove(m)
		}
	}
}

// members returns the volumes that move together with v, and v.
func (e *evidence) members(v *object.Volume) []*object.Volume {
	return slices.DeleteFunc(slices.Clone(e.drafts), func(m *object.Volume) bool { return m.Move == nil || m.Move.ID != v.Move.ID })
}

func (mv *mover) giveUp(members []*object.Volume, why string) {
	for _, m := range members {
		rules.Abandon(m, why, mv.now)
	}
}

// stopTasks advances a move to the phase in which its tasks stop. The downtime starts there, so it first checks
// everything that is known to make the move fail.
func (mv *mover) stopTasks(members []*object.Volume) {
	for _, m := range members {
		// The latest sync may have written the record, but not finished yet. Wait until the target and the home have both
		// sent an inventory after it.
		for _, node := range []string{m.Move.To, m.Home} {
			answers := mv.serves(node) && !mv.disks.inventories[node].failed
			if answers && !mv.disks.known(place{m.ID, node}) {
				return
			}
		}
		sends := m.Move.Restore == nil
		bothReady := mv.up(m.Move.To) && mv.confirmed(m)
		if sends && !bothReady {
			return // nothing could be sent to or from a node that is away
		}
	}
	if why := mv.usedByContainer(members); why != "" {
		if members[0].Move.Drain {
			why = "" // the drain names the container, and starts again as soon as that has stopped
		}
		mv.giveUp(members, why)
		return
	}
	served := slices.ContainsFunc(mv.wantedTasks(members), func(t *object.Task) bool {
		return t.Status.State == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateStarting
	})
	for _, m := range members {
		m.Move.Phase = object.MoveStopping
		m.Move.Served = served
		m.Move.Done = 0
		m.Move.Total = 0
	}
}

func (mv *mover) blocked(v *object.Volume) bool {
	why, _ := mv.moveObstacle(v)
	return why != ""
}

// moveObstacle returns why a move cannot continue, or "". silently is set if the reason should not be recorded as a
// failure: a drain started the move, and has either ended or may start another move at once.
func (mv *mover) moveObstacle(v *object.Volume) (why string, silently bool) {
	m := v.Move
	c := rules.CopyOn(v, m.To)
	sending := m.Restore == nil && m.Phase != object.MoveSent
	arrived := c != nil && c.Taken != 0 && c.Epoch == v.Epoch
	shutdown := mv.shutdownOf(v.Home)
	switch {
	case mv.gone(m.To):
		return mv.name(m.To) + " is down", m.Drain
	case mv.failedDisk(m.To) != "":
		return "a disk of " + mv.name(m.To) + " has failed: " + mv.failedDisk(m.To), m.Drain
	case sending && mv.gone(v.Home):
		return mv.name(v.Home) + " is down", m.Drain
	case sending && v.Error != "":
		return v.Error, false
	case m.Phase == object.MoveSent && !arrived:
		return mv.name(m.To) + " has lost the data that was copied to it", false
	case rules.Halted(v) && mv.disconnectedTooLong(m.To):
		return mv.name(m.To) + " is not connected", false // the tasks are stopped, and must not wait for it
	case rules.Halted(v):
		return "", false // the tasks are stopped, and finishing the move is the quickest way to restart them
	case shutdown != nil && (sending || rules.MovesBeforeShutdown(mv.usage, v)):
		return mv.name(v.Home) + " is shutting down", m.Drain // the final sync and the handover of the shutdown come first
	case m.Back != "":
		return "", false
	case m.Drain && !mv.mustLeave(v) && !mv.leavesForMaintenance(v):
		return "the drain has ended", true
	case mv.drained(m.To):
		return mv.name(m.To) + " is drained", m.Drain
	case m.Restore != nil:
		return "", false
	}
	return cmp.Or(mv.whyUnschedulable(v), mv.awaitsReplica(v)), m.Drain
}

// awaitsReplica returns why a drain must not stop the task of v yet, or "". A move that a user has asked for does not wait.
func (mv *mover) awaitsReplica(v *object.Volume) string {
	if !v.Move.Drain {
		return ""
	}
	return mv.usage.AwaitsReplica(v, func(other *object.Volume) bool { return rules.Halted(mv.byID[other.ID]) })
}

// whyUnschedulable returns why the tasks of a move could not run on the target as they do now, or "".
func (mv *mover) whyUnschedulable(v *object.Volume) string {
	members := mv.members(v)
	if why := mv.blocksMove(members); why != "" && !v.Move.Force {
		return why
	}
	if n, ok := mv.snap.Nodes.Get(v.Move.To); ok && n.Spec.Availability != swarm.NodeAvailabilityActive {
		return mv.name(n.ID) + " does not accept tasks"
	}
	// A user may have only just copied a path to the node, so the move asks for paths and images itself (prepareNode).
	if why := mv.whySchedulerRefuses(members, v.Move.To, mv.competingTasks(members, v.Move.To)); why != "" {
		return mv.name(v.Move.To) + " is not eligible because " + why
	}
	return ""
}

// disconnectedTooLong reports whether a node has had no session for longer than a restart or an election takes.
func (mv *mover) disconnectedTooLong(node string) bool {
	return !mv.up(node) && mv.doneWaitingFor(node, mv.clock)
}

// completeMove makes the target of a move the home. The old home has the same data, and becomes a copy.
func (mv *mover) completeMove(v *object.Volume) {
	move := v.Move
	old := object.VolumeCopy{
		Node: v.Home, Epoch: v.Epoch, Taken: rules.CopyOn(v, move.To).Taken, Tried: mv.now.UnixNano(), Until: mv.now.Add(spareCopyLife).UnixNano(),
	}
	rules.Rehome(v, move.To, object.OriginCopy)
	v.Copies = append(v.Copies, old)
	switch {
	case move.Back != "":
		rules.NoteFailure(v, move.Back, mv.now)
	case move.Served:
		// Its tasks ran before, so the move is undone if they do not run afterwards.
		v.Left = old.Node
		v.Arrived = mv.now.UnixNano()
	default:
		v.MoveFailures = 0
	}
}

// completeRestore makes an unpacked backup the data of a volume. The old home's data is set aside, and so are the
// copies: the backup descends from none of them, and they may be all that is left of some files.
func (mv *mover) completeRestore(v *object.Volume) {
	rules.Overtaken(v, 0)
	rules.Rehome(v, v.Move.To, object.OriginBackup)
	rules.Choose(mv.snap, v)
	for i := range v.Copies {
		v.Copies[i].Tried = 0
	}
}
