package volumes

import (
	"slices"
	"time"

	"skep/store/object"
)

// A volume's record names its last backup, and its newest verified ("proved") one. But a backup target can lose backups
// without any error, as when a bucket is emptied or a share is not mounted. This file corrects the record from a listing
// of the target, and tells such a loss from a removal by the retention rules.

// History lists the backups that a target has under a volume's name, the oldest first. It may include those of earlier
// volumes with that name.
type History []object.Backup

func (h History) find(id string) *object.Backup {
	if i := slices.IndexFunc(h, func(b object.Backup) bool { return b.ID == id }); i >= 0 {
		return &h[i]
	}
	return nil
}

// of returns the backups of v itself. A node of an earlier version does not report which volume a backup is of, so such
// backups are included.
func (h History) of(v *object.Volume) History {
	return slices.DeleteFunc(slices.Clone(h), func(b object.Backup) bool { return b.Series != v.ID && b.Series != "" })
}

// NoteHistory updates v's backup status from the listing h. before is the status at the time when the listing was
// requested. A backup that was recorded since then may be missing from h, and is left alone.
func NoteHistory(v *object.Volume, before object.BackupStatus, h History, now time.Time) {
	b := &v.Backup
	// A backup that was reported as gone is there again, as when a share is mounted again. The backups of the
	// meantime may have gone to the disk below that share, so it is no further loss if they are missing.
	returned := b.Gone != nil && h.find(b.Gone.ID) != nil
	if returned {
		b.Gone = nil
	}
	if sameBackup(before.Last, b.Last) {
		listed := h.find(b.Last.ID)
		switch {
		case listed == nil && !h.of(v).retentionExplains(before, OptionsOf(v).Keep.Last):
			explained := returned || h.of(v).onlyDamagedRemoved(b)
			noteMissing(b, explained, now)
		case listed == nil:
			// Retention has removed it in favour of newer ones.
		case listed.Flaw == object.FlawDamaged, b.Last.Flaw == object.FlawGone:
			// The target knows better: the backup has been found damaged, or has returned.
			b.Last.Flaw = listed.Flaw
		}
	}
	if b.Proved == nil || sameBackup(before.Proved, b.Proved) {
		b.Proved = h.of(v).proved(b.Proved, returned)
	}
}

func sameBackup(a, b *object.Backup) bool { return a != nil && b != nil && a.ID == b.ID }

// noteMissing marks the last backup as gone. It also reports a loss in b.Gone, unless the absence is explained. A loss
// is reported only once, so that it does not return after a user has accepted it.
func noteMissing(b *object.BackupStatus, explained bool, now time.Time) {
	reported := b.Gone != nil || b.Last.Flaw == object.FlawGone
	if !reported && !explained {
		b.Gone = &object.GoneBackup{ID: b.Last.ID, Taken: b.Last.Taken, Found: now.UnixNano()}
	}
	b.Last.Flaw = object.FlawGone
	b.Last.Proved = 0
	b.Verified = nil // The next backup is verified without delay.
}

// retentionExplains reports whether the retention rules can have removed b.Last, because h has enough newer backups. A
// record does not know of newer backups if their reply was lost, or if the swarm's state was restored.
func (h History) retentionExplains(b object.BackupStatus, keepLast int) bool {
	newer := 0
	for _, listed := range h {
		if listed.Taken > b.Last.Taken {
			newer++
		}
	}
	// Retention always keeps a verified backup. If none is left, something else has removed backups.
	proofStays := b.Proved == nil || slices.ContainsFunc(h, func(o object.Backup) bool { return o.Proved != 0 || o.ID == b.Proved.ID })
	return newer >= max(keepLast, 1) && proofStays
}

// onlyDamagedRemoved reports whether the missing last backup was known to be damaged, while older ones remain. That is
// no loss: the repair of a repository moves a damaged backup away, and users are told that they may remove it.
func (h History) onlyDamagedRemoved(b *object.BackupStatus) bool {
	return b.Last.Flaw == object.FlawDamaged && len(h) > 0 && h[0].Taken < b.Last.Taken
}

// proved returns the new value for the record's verified backup, whose present value is known. That backup stays if the
// target still lists it without a flaw. The listing need not show it as verified, because a read-only target cannot
// store that. Otherwise the result is the newest backup that the target lists as verified. A record without one gets one
// only if returned is set, which means that lost backups are back.
func (h History) proved(known *object.Backup, returned bool) *object.Backup {
	if known == nil && !returned {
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
