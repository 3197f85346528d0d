package volumes

import (
	"strings"

	"skep/store/backupspec"
	"skep/store/object"
)

// FrozeTooLong reports whether a failure is treesync.ErrPause. A record has only the text of an error.
func FrozeTooLong(failure string) bool {
	return strings.Contains(failure, "the snapshot took too long")
}

// Unmended reports, also by its text, whether a failure is that of a backup which is whole, but could not
// mend its repository.
func Unmended(failure string) bool { return strings.Contains(failure, "could not be mended") }

// LastIsGone reports whether the target was found without the last backup.
func LastIsGone(b *object.BackupStatus) bool { return b.Last != nil && b.Last.Flaw == object.FlawGone }

// Shrunk reports whether a new backup holds so much less than the last that the volume may have lost its data.
func Shrunk(made *object.Backup, b *object.BackupStatus) bool {
	content := func(b *object.Backup) backupspec.Content {
		if b == nil {
			return backupspec.Content{}
		}
		return backupspec.Content{Files: b.Files, Size: b.Size, Dump: b.Dump}
	}
	now := content(made)
	last := content(b.Last)
	if made.Series != "" {
		// The node has compared it with the repository, in which earlier versions marked nothing.
		stillEmpty := b.Emptied && made.Size == 0
		return made.Flaw == object.FlawShrunk || stillEmpty
	}
	// A node of an earlier version has compared nothing, so the record's last backup is the measure. The
	// mark stays until the data has grown back: otherwise the second small backup would clear it.
	grownBack := now.Size > 0 && last.Shrunk(now)
	stillEmptied := b.Emptied && !grownBack
	return now.Shrunk(last) || stillEmptied
}

// NoteProof changes what a record says of the backup that a verification has tried.
func NoteProof(v *object.Volume, tried object.Backup, outcome object.Verification) {
	b := &v.Backup
	passed := outcome.Error == ""
	if !passed && outcome.Flaw == "" {
		return // the attempt has failed, which says nothing about the backup
	}
	if tried.Proved != 0 {
		tried.Proved = outcome.Ended // by the clock that its age is counted on
	}
	if b.Last != nil && b.Last.ID == outcome.Snapshot {
		b.Last.Flaw = tried.Flaw
		b.Last.Proved = tried.Proved
		// Damage that could not be mended stays, although this backup is whole.
		clearsDamage := passed && b.Damage != "" && !Unmended(b.Damage)
		if clearsDamage {
			// The newest backup is whole. The repository has its own note, and is still mended.
			if b.Error == b.Damage {
				b.Error = ""
			}
			b.Damage = ""
			b.DamageFound = 0
		}
	}
	provesOwn := tried.Proved != 0 && tried.Series == v.ID
	isNewest := b.Proved == nil || tried.Taken >= b.Proved.Taken
	wasTheProved := b.Proved != nil && b.Proved.ID == outcome.Snapshot
	switch {
	case provesOwn && isNewest:
		b.Proved = &tried
	case !passed && wasTheProved:
		b.Proved = nil
	}
}
