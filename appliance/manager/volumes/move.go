package volumes

import (
	"slices"

	"skep/store/object"
	rules "skep/store/volumes"
)

// advance takes the move of a volume to its next phase, with the other volumes of that move.
func (r *round) advance(v *object.Volume) {
	if v.Move == nil {
		return
	}
	members := slices.DeleteFunc(slices.Clone(r.drafts), func(m *object.Volume) bool { return m.Move == nil || m.Move.ID != v.Move.ID })
	all := func(phase object.MovePhase) bool {
		return !slices.ContainsFunc(members, func(m *object.Volume) bool { return m.Move.Phase != phase || !r.surveyed(m) })
	}
	why, silently := r.obstacle(v)
	switch {
	case why != "":
		if silently {
			why = ""
		}
		for _, m := range members {
			rules.Abandon(m, why, r.now)
		}
	case all(object.MoveCopied):
		for _, m := range members {
			m.Move.Phase, m.Move.Done, m.Move.Total = object.MoveStopping, 0, 0
		}
	case v.Move.Restore != nil && v.Move.Phase == object.MoveStopping && !r.inUse(v):
		r.replace(v)
	case all(object.MoveSent) && !slices.ContainsFunc(members, r.blocked):
		for _, m := range members {
			r.arrive(m)
		}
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
	sending := m.Restore == nil && m.Phase != object.MoveSent
	switch c := rules.CopyOn(v, m.To); {
	case r.gone(m.To):
		return r.name(m.To) + " is down", m.Drain
	case sending && r.gone(v.Home):
		return r.name(v.Home) + " is down", m.Drain
	case sending && v.Error != "":
		return v.Error, false
	case m.Phase == object.MoveSent && (c == nil || c.Taken == 0 || c.Epoch != v.Epoch):
		return r.name(m.To) + " has lost what it was sent", false
	case rules.Halted(v):
		return "", false
	case m.Drain && !r.drained(v.Home):
		return "the drain has ended", true
	case r.drained(m.To):
		return r.name(m.To) + " is drained", m.Drain
	}
	return "", false
}

// arrive makes the target of a move the home. The old home has the same data, and becomes a copy.
func (r *round) arrive(v *object.Volume) {
	old := object.VolumeCopy{
		Node: v.Home, Epoch: v.Epoch, Taken: rules.CopyOn(v, v.Move.To).Taken, Tried: r.now.UnixNano(), Until: r.now.Add(spare).UnixNano(),
	}
	rules.Rehome(v, v.Move.To, object.OriginCopy)
	v.Copies = append(v.Copies, old)
}

// replace makes an unpacked backup the data of a volume. The old home's data is set aside. If the
// home is lost, so are the copies, because they may be all that is left of the latest writes.
func (r *round) replace(v *object.Volume) {
	if !r.healthy(v) {
		rules.Overtaken(v, 0)
	}
	rules.Rehome(v, v.Move.To, object.OriginBackup)
	rules.Choose(r.snap, v)
	for i := range v.Copies {
		v.Copies[i].Tried = 0
	}
}
