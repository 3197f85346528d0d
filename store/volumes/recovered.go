package volumes

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/ident"
	"skep/store/object"
)

// recovery.go plans how a group of volumes gets data again after its node was lost: each volume gets an existing
// directory (a promotion), its backup, or an empty directory. This file turns that plan into new records, which the
// leader then acts on.

// Records returns the changed records that start the recovery: first those of the promoted, the restored and the empty
// volumes, and then those of the [Recovery.Followers].
func (r *Recovery) Records(s *store.Snapshot, dirs []DataDir, now time.Time) (all []*object.Volume) {
	for _, p := range r.Promotions {
		v := Promoted(s, p, dirs)
		// The best copy may be on another node than the rest of the group. It is promoted there, and then moves.
		if v.Home != r.Node {
			setMove(v, &object.VolumeMove{ID: ident.NewID(), To: r.Node, Phase: object.MoveCopying, Force: true, Started: now.UnixNano()})
		}
		all = append(all, v)
	}
	for _, restore := range r.Restores {
		v := object.Copy(restore.Volume)
		from := object.VolumeRestore{Target: v.Target, Volume: v.Name, Snapshot: restore.Backup.ID}
		if restore.Backup.Dump {
			from.Command = OptionsOf(v).Restore
		}
		setMove(v, RestoreMove(r.Node, from, now))
		all = append(all, v)
	}
	for _, v := range r.Empty {
		v = object.Copy(v)
		passEpochs(v, dirs)
		StartAnew(s, v, r.Node)
		all = append(all, v)
	}
	id := ident.NewID() // the followers move together, as one move
	for _, m := range r.Followers(s) {
		m = object.Copy(m)
		m.Move = &object.VolumeMove{ID: id, To: r.Node, Phase: object.MoveCopying, Started: now.UnixNano()}
		all = append(all, m)
	}
	return all
}

// Changed returns the volumes whose data the recovery replaces.
func (r *Recovery) Changed() (all []*object.Volume) {
	for _, p := range r.Promotions {
		all = append(all, p.Volume)
	}
	for _, restore := range r.Restores {
		all = append(all, restore.Volume)
	}
	return append(all, r.Empty...)
}

// StopsTask reports whether a task runs on a node that is up, with a volume whose data the recovery replaces.
func (r *Recovery) StopsTask(s *store.Snapshot) bool {
	for _, v := range r.Changed() {
		for t := range s.Tasks.By(store.ByNode, v.Home) {
			mounts := Mounts(t, v.ID) || slices.ContainsFunc(adopted(s, t), func(m *object.Volume) bool { return m.ID == v.ID })
			runsWithIt := mounts && t.Status.State == swarm.TaskStateRunning
			if runsWithIt && Up(s, v.Home) {
				return true
			}
		}
	}
	return false
}

// Followers returns the group's intact volumes that have to move to the recovery's node, because a task needs all of its
// volumes on one node. It leaves out those that are already moving or being removed.
func (r *Recovery) Followers(s *store.Snapshot) []*object.Volume {
	return slices.DeleteFunc(working(s, r.Changed()), func(m *object.Volume) bool { return m.Home == r.Node || idle(s, m) != nil })
}

// Untouched returns the other volumes of the changed volumes' group that keep their present data. The user is told about
// them, because they will be newer than the replaced data.
func Untouched(s *store.Snapshot, changed ...*object.Volume) []*object.Volume {
	return slices.DeleteFunc(working(s, changed), func(m *object.Volume) bool { return Unused(m) || m.Removing })
}

// working returns the volumes of the group of changed that are not in changed, and whose home is intact.
func working(s *store.Snapshot, changed []*object.Volume) []*object.Volume {
	return slices.DeleteFunc(NewUsage(s).Group(changed[0]), func(m *object.Volume) bool {
		isChanged := slices.ContainsFunc(changed, func(v *object.Volume) bool { return v.ID == m.ID })
		hasIntactHome := m.Home != "" && !Lost(s, m)
		return isChanged || !hasIntactHome
	})
}

// StartAnew changes v, a copy of a record, so that the volume continues with an empty directory on a node. Its old data
// is not deleted: any node that has some keeps it as a local volume under another name.
func StartAnew(s *store.Snapshot, v *object.Volume, node string) {
	Rehome(v, node, object.OriginNew)
	v.Size = 0
	v.Files = 0
	Overtaken(v, 0) // keeps the empty directory from overwriting the copies
	Choose(s, v)    // records that a user wanted this
}

// Anew reports whether a volume has been in use, and is about to get an empty directory.
func Anew(v *object.Volume) bool { return v.Origin == object.OriginNew && v.Epoch > 1 }
