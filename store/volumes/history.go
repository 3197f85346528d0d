package volumes

import (
	"slices"
	"time"

	"skep/store/object"
)

// History is the backups in the repository of a volume's name, the oldest first.
type History []object.Backup

func (h History) find(id string) *object.Backup {
	if i := slices.IndexFunc(h, func(b object.Backup) bool { return b.ID == id }); i >= 0 {
		return &h[i]
	}
	return nil
}

// of returns the backups of one volume. A node of an earlier version lists no series.
func (h History) of(v *object.Volume) History {
	return slices.DeleteFunc(slices.Clone(h), func(b object.Backup) bool { return b.Series != v.ID && b.Series != "" })
}

// NoteHistory compares the record of a volume with the backups that its target has. A target can lose them
// without any error, as when a bucket is emptied or a share is not mounted. before is the status from
// before the target was asked; what the record has learned since is left alone.
func NoteHistory(v *object.Volume, before object.BackupStatus, h History, now time.Time) {
	b := &v.Backup
	// A backup that was reported as gone is there again, as when a share is mounted again. The backups of the
	// meantime may have gone to the disk below that share, so it is no further loss if they are missing.
	back := b.Gone != nil && h.find(b.Gone.ID) != nil
	if back {
		b.Gone = nil
	}
	if sameBackup(before.Last, b.Last) {
		listed := h.find(b.Last.ID)
		switch {
		case listed == nil && !h.of(v).outlives(before, OptionsOf(v).Keep.Last):
			explained := back || h.of(v).tidied(b)
			noteMissing(b, explained, now)
		case listed == nil:
			// Retention has removed it in favour of newer ones.
		case listed.Flaw == object.FlawDamaged, b.Last.Flaw == object.FlawGone:
			// The target knows better: the backup has been found damaged, or has returned.
			b.Last.Flaw = listed.Flaw
		}
	}
	if b.Proved == nil || sameBackup(before.Proved, b.Proved) {
		b.Proved = h.of(v).proved(b.Proved, back)
	}
}

func sameBackup(a, b *object.Backup) bool { return a != nil && b != nil && a.ID == b.ID }

// noteMissing marks the last backup as gone. A loss is reported once, so that a user can accept it.
func noteMissing(b *object.BackupStatus, explained bool, now time.Time) {
	reported := b.Gone != nil || b.Last.Flaw == object.FlawGone
	if !reported && !explained {
		b.Gone = &object.GoneBackup{ID: b.Last.ID, Taken: b.Last.Taken, Found: now.UnixNano()}
	}
	b.Last.Flaw = object.FlawGone
	b.Last.Proved = 0
	b.Verified = nil // The next backup is verified without delay.
}

// outlives reports whether retention can have removed the last backup that a record knows. A record
// misses later ones if their reply was lost, or if the swarm's state was restored.
func (h History) outlives(b object.BackupStatus, keepLast int) bool {
	newer := 0
	for _, listed := range h {
		if listed.Taken > b.Last.Taken {
			newer++
		}
	}
	// Retention leaves a proved backup.
	proofStays := b.Proved == nil || slices.ContainsFunc(h, func(o object.Backup) bool { return o.Proved != 0 || o.ID == b.Proved.ID })
	return newer >= max(keepLast, 1) && proofStays
}

// tidied reports whether only a last backup is missing that was known to be damaged. A mend sets it
// aside, and users are told that they may remove it.
func (h History) tidied(b *object.BackupStatus) bool {
	return b.Last.Flaw == object.FlawDamaged && len(h) > 0 && h[0].Taken < b.Last.Taken
}

// proved returns the backup that a record is to name as proved. That is known if the target still lists it
// without a flaw, even without a proof: a target that can only be read has no note of one. Otherwise it is
// the newest that the target lists as proved. back is set if backups that were gone have returned.
func (h History) proved(known *object.Backup, back bool) *object.Backup {
	if known == nil && !back {
		return nil
	}
	if known != nil {
		if listed := h.find(known.ID); listed != nil && listed.Flaw == "" {
			return known
		}
	}
	for _, b := range slices.Backward(h) {
		if b.Proved != 0 {
			return &b
		}
	}
	return nil
}
