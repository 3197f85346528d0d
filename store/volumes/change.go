package volumes

import (
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/errkind"
	"skep/store/ident"
	"skep/store/object"
)

// Settle returns a volume that has no home yet with node as its first.
func Settle(v *object.Volume, node string, origin object.VolumeOrigin) *object.Volume {
	v = object.Copy(v)
	v.Home = node
	v.Epoch = 1
	v.Origin = origin
	Trust(v)
	return v
}

// CopyOn returns the copy that a node has, or nil. It points into v.
func CopyOn(v *object.Volume, node string) *object.VolumeCopy {
	if i := slices.IndexFunc(v.Copies, func(c object.VolumeCopy) bool { return c.Node == node }); i >= 0 {
		return &v.Copies[i]
	}
	return nil
}

// Rehome changes v, a copy of a record, so that its next epoch begins on node. It ends a move.
func Rehome(v *object.Volume, node string, origin object.VolumeOrigin) {
	for _, c := range v.Copies {
		v.Epoch = max(v.Epoch, c.Epoch) // the record may be older than the disks
	}
	v.Copies = slices.DeleteFunc(v.Copies, func(c object.VolumeCopy) bool { return c.Node == node })
	v.Home = node
	v.Origin = origin
	v.Epoch++
	// All of the rest was about the former home.
	v.Source = ""
	v.Vacant = 0
	v.Stopped = 0
	v.Chosen = 0
	v.Rival = ""
	v.Lease = nil
	Trust(v)
	setMove(v, nil)
	EndArrival(v)
}

// setMove begins a move, or ends one if it is nil. Either way, the last failure no longer counts.
func setMove(v *object.Volume, move *object.VolumeMove) {
	v.Move = move
	v.MoveError = ""
	v.MoveFailed = 0
}

// EndArrival changes v, a copy of a record, so that its last move can no longer be undone.
func EndArrival(v *object.Volume) {
	v.Left = ""
	v.Arrived = 0
}

// Opened reports whether a volume has one home, which has confirmed its directory.
func Opened(v *object.Volume) bool { return v.Home != "" && v.Rival == "" && v.Origin == "" }

// Abandon changes v, a copy of a record, so that its move ends without a new home. A home that may
// have been closed for the move opens again, in a new epoch.
func Abandon(v *object.Volume, why string, now time.Time) {
	mayBeClosed := Halted(v) && Opened(v) && v.Move.Restore == nil
	// The count spaces out the attempts of a drain. A user's move that has stopped no task does not count.
	counts := v.Move == nil || v.Move.Drain || Halted(v)
	if mayBeClosed {
		// The new epoch also makes late requests of the move void.
		Rehome(v, v.Home, object.OriginHome)
	}
	setMove(v, nil)
	switch {
	case why == "":
	case counts:
		NoteFailure(v, why, now)
	default:
		v.MoveError = why
		v.MoveFailed = now.UnixNano()
	}
}

// NoteFailure changes v, a copy of a record, to say why its last move has failed.
func NoteFailure(v *object.Volume, why string, now time.Time) {
	v.MoveError = why
	v.MoveFailed = now.UnixNano()
	v.MoveFailures++
}

// Stranded reports whether a volume stays on its home for now, although that may be drained: it
// could not leave, or is still being copied. Its tasks run there meanwhile.
func Stranded(v *object.Volume) bool {
	copying := v.Move != nil && !Halted(v)
	return v.MoveError != "" || copying
}

// MoveOptions are a user's options for a move. They are those of [object.VolumeMove].
type MoveOptions struct {
	Rate  int64
	Force bool
}

// Move begins to move v to a node in tx, with all volumes that tasks mount together with it. It
// returns those that are not there yet.
func Move(tx *store.Tx, v *object.Volume, to *object.Node, o MoveOptions, now time.Time) (moved []*object.Volume, err error) {
	s := tx.Base()
	id := ident.NewID()
	usage := NewUsage(s)
	for _, m := range usage.Group(v) {
		isThere := m.Home == to.ID && m.Move == nil
		// A companion without a home gets one with its task, on the node of the others.
		follows := m.Home == "" && m != v
		if isThere || follows {
			continue
		}
		if err := movable(s, usage, m, to); err != nil {
			return nil, err
		}
		if m.Home == "" {
			m = Settle(m, to.ID, object.OriginNew)
		} else if m.Move == nil {
			m = object.Copy(m)
			setMove(m, &object.VolumeMove{ID: id, To: to.ID, Phase: object.MoveCopying, Rate: o.Rate, Force: o.Force, Started: now.UnixNano()})
		}
		tx.Update(m)
		moved = append(moved, m)
	}
	return moved, nil
}

// movable refuses a move that cannot begin now. A move copies from the home, so that must be up and undisputed.
func movable(s *store.Snapshot, usage *Usage, v *object.Volume, to *object.Node) error {
	underWay := v.Move != nil && v.Move.To == to.ID
	if underWay && v.Move.Restore == nil {
		return nil // the same command again joins the move that is under way
	}
	if err := idle(s, v); err != nil {
		return err
	}
	switch {
	case AwaitsClone(v):
		return refuse("%s", WhyNotCloned(v))
	case v.Rival != "":
		return refuse("volume %s has conflicting data on %s and on %s; choose one with 'skep volume promote %[1]s --node NODE'", v.Name, NodeName(s, v.Home), NodeName(s, v.Rival))
	case Away(s, v.Home):
		return refuse("volume %s is on %s, which is not connected; wait for the node to reconnect", v.Name, NodeName(s, v.Home))
	case v.Home != "" && !Up(s, v.Home):
		return refuse("volume %s is on %s, which is down; wait for the node, or run 'skep volume promote %[1]s' to use a copy or a backup", v.Name, NodeName(s, v.Home))
	}
	return receives(s, usage, v, to)
}

// idle refuses a volume that is being changed.
func idle(s *store.Snapshot, v *object.Volume) error {
	switch {
	case v.Removing:
		return refuse("volume %s is being removed", v.Name)
	case v.Move != nil:
		return refuse("volume %s has a move or restore to %s in progress; wait, or run 'skep volume move --cancel %[1]s'", v.Name, NodeName(s, v.Move.To))
	}
	return nil
}

// receives refuses a node that cannot become the home of v now.
func receives(s *store.Snapshot, usage *Usage, v *object.Volume, to *object.Node) error {
	why := usage.Unfit(v, to)
	switch {
	case !Up(s, to.ID):
		why = "it is " + string(to.Status.State)
	case to.Spec.Availability != swarm.NodeAvailabilityActive:
		why = "its availability is " + string(to.Spec.Availability)
	}
	if why != "" {
		return refuse("volume %s cannot be placed on %s: %s", v.Name, NodeName(s, to.ID), why)
	}
	return nil
}

// Cancel ends the move or restore of v in tx, and of the volumes that move with it.
func Cancel(tx *store.Tx, v *object.Volume, now time.Time) error {
	s := tx.Base()
	switch {
	case v.Move == nil:
		return refuse("volume %s is not being moved or restored", v.Name)
	case v.Move.Drain:
		return refuse("volume %s moves because %s is drained; to cancel the move, run 'docker node update --availability active %[2]s'", v.Name, NodeName(s, v.Home))
	}
	for m := range s.Volumes.All() {
		if m.Move != nil && m.Move.ID == v.Move.ID {
			m = object.Copy(m)
			Abandon(m, "", now)
			tx.Update(m)
		}
	}
	return nil
}

// Restore begins in tx to replace the data of v, which must be in tx's snapshot, by a backup that
// a node unpacks. The present data is set aside when that has succeeded.
func Restore(tx *store.Tx, v *object.Volume, to *object.Node, from object.VolumeRestore, now time.Time) error {
	s := tx.Base()
	if err := idle(s, v); err != nil {
		return err
	}
	if err := receives(s, NewUsage(s), v, to); err != nil {
		return err
	}
	v = object.Copy(v)
	setMove(v, RestoreMove(to.ID, from, now))
	tx.Update(v)
	return nil
}

// RestoreMove returns the move of a restore, for a new record.
func RestoreMove(node string, from object.VolumeRestore, now time.Time) *object.VolumeMove {
	return &object.VolumeMove{ID: ident.NewID(), To: node, Phase: object.MoveCopying, Restore: &from, Started: now.UnixNano()}
}

func refuse(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrConflict, format, args...)
}
