package volumes

import (
	"strings"

	"skep/store/object"
)

// The leader asks nodes to make and to verify backups. This file interprets their results for the volume's record. A
// backup that has passed a verification is called proved, and a flaw is a known defect of a backup.

// FrozeTooLong reports whether a backup failed because its snapshot would have frozen the containers for too long
// (treesync.ErrPause). It matches the text, because a record stores only the text of an error.
func FrozeTooLong(failure string) bool {
	return strings.Contains(failure, "the snapshot took too long")
}

// Unmended reports whether the text of an error says that the new backup is complete, but that older damage in its
// repository could not be repaired.
func Unmended(failure string) bool { return strings.Contains(failure, "could not be mended") }

// LastIsGone reports whether the last backup was found to be missing from its target.
func LastIsGone(b *object.BackupStatus) bool { return b.Last != nil && b.Last.Flaw == object.FlawGone }

// Shrunk reports whether a new backup holds so much less than the last that the volume may have lost its data. The node
// has compared it with the backups in the repository, and set the flaw.
func Shrunk(made *object.Backup, b *object.BackupStatus) bool {
	// A repository may have no mark for the loss, so a volume that is still empty keeps that of its record.
	stillEmpty := b.Emptied && made.Size == 0
	return made.Flaw == object.FlawShrunk || stillEmpty
}

// NoteProof records the outcome of a verification in v's backup status. tried is the backup that was verified, with its
// flaw and its time of proof as the node reports them.
func NoteProof(v *object.Volume, tried object.Backup, outcome object.Verification) {
	b := &v.Backup
	passed := outcome.Error == ""
	if !passed && outcome.Flaw == "" {
		return // the attempt has failed, which says nothing about the backup
	}
	if tried.Proved != 0 {
		tried.Proved = outcome.Ended // replace the node's time, because the age of a proof is counted on the leader's clock
	}
	if b.Last != nil && b.Last.ID == outcome.Snapshot {
		b.Last.Flaw = tried.Flaw
		b.Last.Proved = tried.Proved
		// Damage that could not be mended stays, although this backup is whole.
		clearsDamage := passed && b.Damage != "" && !Unmended(b.Damage)
		if clearsDamage {
			// The newest backup is whole, so the warning ends. The repository has its own record of the damage,
			// so the next backup still repairs it.
			if b.Error == b.Damage {
				b.Error = ""
			}
			b.Damage = ""
			b.DamageFound = 0
		}
	}
	provedForThisVolume := tried.Proved != 0 && tried.Series == v.ID
	isLast := b.Last != nil && b.Last.ID == tried.ID // whatever the clock said
	isNewest := isLast || b.Proved == nil || tried.Taken >= b.Proved.Taken
	wasRecordedAsProved := b.Proved != nil && b.Proved.ID == outcome.Snapshot
	switch {
	case provedForThisVolume && isNewest:
		b.Proved = &tried
	case !passed && wasRecordedAsProved:
		b.Proved = nil
	}
}
