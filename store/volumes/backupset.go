package volumes

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"skep/store"
	"skep/store/ident"
	"skep/store/object"
)

// A database may spread over several volumes, and is usable only if all of them are restored to one instant. The volumes
// of a task that share a target and a schedule, a backup set, are therefore backed up from one freeze. Their backups
// have exactly the same time, and nothing else records that they belong together.

// BackupSet returns the volumes whose files are backed up as of the same instant as those of v, and v as the first.
func (u *Usage) BackupSet(v *object.Volume) []*object.Volume {
	if !BacksUpFiles(v) {
		return []*object.Volume{v}
	}
	return slices.DeleteFunc(u.Group(v), func(m *object.Volume) bool {
		isAlike := BacksUpFiles(m) && m.Target == v.Target && scheduleOf(m) == scheduleOf(v)
		return m != v && (!isAlike || m.Removing)
	})
}

// BacksUpFiles reports whether a volume has backups, and they are not dumps.
func BacksUpFiles(v *object.Volume) bool {
	return v.Target != "" && Effective(v)["backup"] != "" && v.Options["dump"] == ""
}

func scheduleOf(v *object.Volume) string {
	options := Effective(v)
	times := strings.Fields(cmp.Or(options["schedule"], DefaultSchedule))
	return strings.Join(times, " ") + " " + cmp.Or(options["zone"], "UTC")
}

// SharedBackup returns the index in own of the backup to restore so that it fits those of the other volumes of its set,
// or -1 if none does. All lists are sorted by time. It chooses the instant of which the most volumes have a backup
// without a flaw, and of those the newest. The result is the same instant for whichever volume it is asked.
func SharedBackup(own []object.Backup, others [][]object.Backup) int {
	good := map[int64]int{}
	for _, list := range append(slices.Clone(others), own) {
		for _, b := range list {
			if b.Flaw == "" && !b.Dump && b.Taken != 0 {
				good[b.Taken]++
			}
		}
	}
	best := -1
	for i, b := range own {
		// A volume may always have a flaw, such as being empty. It still follows the instant of the others.
		joinsOthers := good[b.Taken] > 1 || good[b.Taken] == 1 && b.Flaw != "" && !slices.ContainsFunc(own, isFlawless)
		isBest := best < 0 || good[b.Taken] >= good[own[best].Taken]
		if joinsOthers && isBest && b.Flaw != object.FlawDamaged {
			best = i
		}
	}
	return best
}

func isFlawless(b object.Backup) bool { return b.Flaw == "" }

// RestoreTogether is [Restore] for several volumes, which from has by name. They are one move, so their tasks stop once,
// and never run with only some of them restored. If one fails, none is replaced.
func RestoreTogether(tx *store.Tx, to *object.Node, from []object.VolumeRestore, now time.Time) error {
	s, id := tx.Base(), ident.NewID()
	for _, source := range from {
		v := Named(s, source.Volume)
		if v == nil {
			return refuse("volume %s has been removed: run the command again", source.Volume)
		}
		if err := cmp.Or(idle(s, v), receives(s, NewUsage(s), v, to)); err != nil {
			return err
		}
		move := RestoreMove(to.ID, source, now)
		move.ID = id
		v = object.Copy(v)
		setMove(v, move)
		tx.Update(v)
	}
	return nil
}
