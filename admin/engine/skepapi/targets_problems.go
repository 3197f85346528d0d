package skepapi

import (
	"fmt"
	"time"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/pki/backup"
	"skep/store"
)

func checkTargets(f problems.Facts, s *store.Snapshot) []problems.Problem {
	return targetProblems(f, TargetStatuses(s, f.Now))
}

// targetProblems finds the targets to which the swarm's own backups fail, or are late.
func targetProblems(f problems.Facts, targets []backup.TargetStatus) (all []problems.Problem) {
	for _, b := range targets {
		last := "the backup target has no backup of the swarm yet"
		if b.Last != nil {
			last = "the last backup is from " + b.Last.Taken.UTC().Format(time.DateTime+" MST")
		}
		again := fmt.Sprintf("skep swarm backup now %s  # tries again", api.ShellWord(b.Target))
		var p problems.Problem
		switch {
		case b.Off || f.Stale:
			continue
		case b.Missing:
			p = problems.New(problems.SwarmTargetMissing, b.Target).WithHint(fmt.Sprintf("skep secret create %s FILE  # as an admin", api.ShellWord(b.Target)))
		case b.Error != "":
			p = problems.New(problems.SwarmBackupFailed, b.Target, b.Error).WithHint(again)
		case b.Overdue:
			p = problems.New(problems.SwarmBackupOverdue, b.Target).WithHint(again)
		default:
			continue
		}
		all = append(all, p.WithDetails(last))
	}
	return all
}
