package problems

import (
	"fmt"
	"time"
)

// stateBackups finds the targets to which the swarm's own backups fail, or are late.
func stateBackups(f Facts) (all []Problem) {
	for _, b := range f.StateBackups {
		p := Problem{Details: []string{"the target has no backup of it yet"}, Hint: fmt.Sprintf("skep swarm backup now %s  # tries again", quoted(b.Target))}
		if b.Last != nil {
			p.Details[0] = "the last one is from " + b.Last.Taken.UTC().Format(time.DateTime+" MST")
		}
		switch {
		case b.Off || f.Stale:
			continue
		case b.Missing:
			p.What = fmt.Sprintf("the swarm is not backed up: the secret %s, which describes its target, is missing", b.Target)
			p.Hint = fmt.Sprintf("docker secret create %s FILE  # as an admin", quoted(b.Target))
		case b.Error != "":
			p.What = fmt.Sprintf("the backup of the swarm to %s failed: %s", b.Target, b.Error)
		case b.Overdue:
			p.What = fmt.Sprintf("the backup of the swarm to %s is overdue", b.Target)
		default:
			continue
		}
		all = append(all, p)
	}
	return all
}
