package problems

import "slices"

// A rehearsal tests a backup of the swarm by restoring it on a spare machine, while the real swarm keeps running. The
// copy is cut off from the outside world, so that it cannot disturb the real one.

// rehearsal reports that this swarm is a rehearsal, so that nobody takes it for the real one.
func rehearsal(f Facts) []Problem {
	if !f.Machine.Rehearsal {
		return nil
	}
	return []Problem{New(Rehearsal, "").WithDetails(
		"this test swarm makes no backups, sends no alerts, orders no certificates, holds no floating IP and runs no scheduled job",
		"its containers cannot reach anything outside this node, and their bind mounts are read-only",
		"to end the test, run 'swarm leave --force' with the same --context and -H as this command; the restored data stays on this node until you run 'skep reset'",
	)}
}

// intended reports whether p is expected, and not to be shown, because a rehearsal turns off backups and floating
// addresses.
func intended(f Facts, p Problem) bool {
	off := []Kind{BackupOverdue, BackupUnproved, SwarmBackupOverdue, AddressUnserved}
	return f.Machine.Rehearsal && slices.Contains(off, p.Kind)
}
