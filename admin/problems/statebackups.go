package problems

import (
	"fmt"
	"time"
)

// stateBackups finds the targets to which the swarm's own backups fail, or are late.
func stateBackups(f Facts) (all []Problem) {
	for _, b := range f.StateBackups {
		last := "the backup target has no backup of the swarm yet"
		if b.Last != nil {
			last = "the last backup is from " + b.Last.Taken.UTC().Format(time.DateTime+" MST")
		}
		again := fmt.Sprintf("skep swarm backup now %s  # tries again", quoted(b.Target))
		var p Problem
		switch {
		case b.Off || f.Stale:
			continue
		case b.Missing:
			p = New(SwarmTargetMissing, b.Target).WithHint(fmt.Sprintf("skep secret create %s FILE  # as an admin", quoted(b.Target)))
		case b.Error != "":
			p = New(SwarmBackupFailed, b.Target, b.Error).WithHint(again)
		case b.Overdue:
			p = New(SwarmBackupOverdue, b.Target).WithHint(again)
		default:
			continue
		}
		all = append(all, p.WithDetails(last))
	}
	return all
}
