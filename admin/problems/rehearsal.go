package problems

import "slices"

// rehearsal says that the swarm is only a copy, so that nobody takes it for the real one.
func rehearsal(f Facts) []Problem {
	if !f.Machine.Rehearsal {
		return nil
	}
	return []Problem{New(Rehearsal, "").WithDetails(
		"it makes no backups, posts nothing, orders no certificates, holds no floating address and runs no scheduled job",
		"its containers reach nothing outside this node, and their bind mounts are read-only",
		"to end it, run skep swarm leave --force; the restored data stays on this node until skep reset",
	)}
}

// intended reports whether a problem only says that something rests which a rehearsal has turned off.
func intended(f Facts, p Problem) bool {
	off := []Kind{BackupOverdue, BackupUnproved, SwarmBackupOverdue, AddressUnserved}
	return f.Machine.Rehearsal && slices.Contains(off, p.Kind)
}
