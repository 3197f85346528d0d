package volumes

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
	rules "skep/store/volumes"
)

// advance takes the move of a volume to its next phase, with the other volumes of that move.
func (r *round) advance(v *object.Volume) {
	if v.Move == nil {
		return
	}
	members := r.members(v)
	all := func(phase object.MovePhase) bool {
		return !slices.ContainsFunc(members, func(m *object.Volume) bool { return m.Move.Phase != phase || !r.surveyed(m) })
	}
	why, silently := r.obstacle(v)
	restoreWaits := v.Move.Restore != nil && v.Move.Phase == object.MoveStopping
	switch {
	case why != "" && silently:
		r.giveUp(members, "")
	case why != "":
		r.giveUp(members, why)
	case all(object.MoveCopied):
		r.stopTasks(members)
	case restoreWaits && !r.inUse(v):
		r.replace(v) // a restore has no last round
	case all(object.MoveSent) && !slices.ContainsFunc(members, r.blocked):
		// The target has all data of all members. They change their home in this one transaction.
		for _, m := range members {
			r.arrive(m)
		}
	}
}

// members returns the volumes that move together with v, and v.
func (r *round) members(v *object.Volume) []*object.Volume {
	return slices.DeleteFunc(slices.Clone(r.drafts), func(m *object.Volume) bool { return m.Move == nil || m.Move.ID != v.Move.ID })
}

func (r *round) giveUp(members []*object.Volume, why string) {
	for _, m := range members {
		rules.Abandon(m, why, r.now)
	}
}

// stopTasks takes a move to the phase in which its tasks stop. That begins the downtime, so it first checks
// everything that is known to fail the move.
func (r *round) stopTasks(members []*object.Volume) {
	for _, m := range members {
		// The last round may have written the record and not ended yet. Its target is unknown until it
		// has, and the home is then asked again.
		for _, node := range []string{m.Move.To, m.Home} {
			answers := r.serves(node) && !r.disks.surveys[node].failed
			if answers && !r.disks.known(place{m.ID, node}) {
				return
			}
		}
		sends := m.Move.Restore == nil
		bothReady := r.up(m.Move.To) && r.confirmed(m)
		if sends && !bothReady {
			return // nothing could be sent to or from a node that is away
		}
	}
	if why := r.visited(members); why != "" {
		if members[0].Move.Drain {
			why = "" // the drain names the container, and begins again as soon as that has stopped
		}
		r.giveUp(members, why)
		return
	}
	served := slices.ContainsFunc(r.wantedTasks(members), func(t *object.Task) bool {
		return t.Status.State == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateStarting
	})
	for _, m := range members {
		m.Move.Phase = object.MoveStopping
		m.Move.Served = served
		m.Move.Done = 0
		m.Move.Total = 0
	}
}

func (r *round) blocked(v *object.Volume) bool {
	why, _ := r.obstacle(v)
	return why != ""
}

// obstacle returns why a move cannot go on. It is silent if the drain that began the move has
// ended, or may begin another one at once.
func (r *round) obstacle(v *object.Volume) (why string, silently bool) {
	m := v.Move
	c := rules.CopyOn(v, m.To)
	sending := m.Restore == nil && m.Phase != object.MoveSent
	arrived := c != nil && c.Taken != 0 && c.Epoch == v.Epoch
	shutdown := r.shutdownOf(v.Home)
	switch {
	case r.gone(m.To):
		return r.name(m.To) + " is down", m.Drain
	case r.failedDisk(m.To) != "":
		return "a disk of " + r.name(m.To) + " has failed: " + r.failedDisk(m.To), m.Drain
	case sending && r.gone(v.Home):
		return r.name(v.Home) + " is down", m.Drain
	case sending && v.Error != "":
		return v.Error, false
	case m.Phase == object.MoveSent && !arrived:
		return r.name(m.To) + " has lost what it was sent", false
	case rules.Halted(v) && r.longAway(m.To):
		return r.name(m.To) + " is not connected", false // the tasks are stopped, and must not wait for it
	case rules.Halted(v):
		return "", false // going on is the quickest way to running tasks
	case shutdown != nil && (sending || shutdown.Moves(r.usage, v)):
		return r.name(v.Home) + " shuts down", m.Drain // its last round and its hand-over come first
	case m.Back != "":
		return "", false
	case m.Drain && !r.drained(v.Home):
		return "the drain has ended", true
	case r.drained(m.To):
		return r.name(m.To) + " is drained", m.Drain
	case m.Restore != nil:
		return "", false
	}
	return r.strands(v), m.Drain
}

// strands returns why the tasks of a move could not run after it as they do now, or nothing.
func (r *round) strands(v *object.Volume) string {
	members := r.members(v)
	if why := r.leftBehind(members); why != "" && !v.Move.Force {
		return why
	}
	if n, ok := r.snap.Nodes.Get(v.Move.To); ok && n.Spec.Availability != swarm.NodeAvailabilityActive {
		return r.name(n.ID) + " takes no tasks"
	}
	if why := r.unfit(members, v.Move.To); why != "" {
		return r.name(v.Move.To) + " is refused because " + why
	}
	return ""
}

// longAway reports whether a node has had no session for longer than a restart or an election takes.
func (r *round) longAway(node string) bool { return !r.up(node) && r.heard(node) }

// arrive makes the target of a move the home. The old home has the same data, and becomes a copy.
func (r *round) arrive(v *object.Volume) {
	move := v.Move
	old := object.VolumeCopy{
		Node: v.Home, Epoch: v.Epoch, Taken: rules.CopyOn(v, move.To).Taken, Tried: r.now.UnixNano(), Until: r.now.Add(spare).UnixNano(),
	}
	rules.Rehome(v, move.To, object.OriginCopy)
	v.Copies = append(v.Copies, old)
	switch {
	case move.Back != "":
		rules.NoteFailure(v, move.Back, r.now)
	case move.Served:
		// Its tasks ran before, so the move is undone if they do not run afterwards.
		v.Left = old.Node
		v.Arrived = r.now.UnixNano()
	default:
		v.MoveFailures = 0
	}
}

// replace makes an unpacked backup the data of a volume. The old home's data is set aside, and so are
// the copies: the backup descends from none of them, and they may be all that is left of some files.
func (r *round) replace(v *object.Volume) {
	rules.Overtaken(v, 0)
	rules.Rehome(v, v.Move.To, object.OriginBackup)
	rules.Choose(r.snap, v)
	for i := range v.Copies {
		v.Copies[i].Tried = 0
	}
}
