package problems

import (
	"slices"
	"strings"
)

// A rehearsal tests a backup of the swarm by restoring it on a spare machine, while the real swarm keeps running. The
// copy is cut off from the outside world, so that it cannot disturb the real one.

// rehearsal reports that this swarm is a rehearsal, so that nobody takes it for the real one.
func rehearsal(f Facts) []Problem {
	if !f.Self.Rehearsal {
		return nil
	}
	return []Problem{New(Rehearsal, "").WithDetails(
		"this test swarm makes no backups, sends no alerts, orders no certificates, holds no floating IP and runs no scheduled job",
		"its containers cannot reach anything outside this node, and their bind mounts are read-only",
		"the other nodes belong to the real swarm, so change nothing on them; run suggested commands with the same --context and -H as this command",
		"to end the test, run 'swarm leave --force' with the same --context and -H as this command; the restored data stays on this node until you stop Skep there and run 'skep reset'",
	)}
}

// intended reports whether p is expected, and not to be shown, because a rehearsal turns off backups and floating
// addresses, and has only one node. A volume's former home is not a second writer: it serves the real volume.
func intended(f Facts, p Problem) bool {
	expected := []Kind{BackupOverdue, BackupUnproved, SwarmBackupOverdue, AddressUnserved, VolumeLacksCopies, VolumeCannotFailOver, VolumeTwoWriters}
	return f.Self.Rehearsal && slices.Contains(expected, p.Kind)
}

// targetsRealSwarm reports whether a hint would send the user of a rehearsal to another machine. All other machines
// belong to the real swarm.
func targetsRealSwarm(f Facts, hint string) bool {
	return f.Self.Rehearsal && strings.HasPrefix(hint, "on ")
}
