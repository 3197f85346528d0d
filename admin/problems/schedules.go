package problems

import (
	"fmt"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// scheduledJob reports the last run of a job with a schedule if it failed, and a run that did not
// take place.
func scheduledJob(s swarm.Service, c object.CronStatus, tasks []swarm.Task) []Problem {
	when := func(at int64) string { return time.Unix(0, at).UTC().Format("2006-01-02 15:04 MST") }
	hint := fmt.Sprintf("docker service ps --no-trunc %[1]s  # to run it now: docker service update --force %[1]s", s.Spec.Name)
	all := job(s, tasks)
	if c.Failed() {
		if len(all) == 0 {
			all = []Problem{{Details: []string{"a task was stopped before it completed, or no node could take one"}}}
		}
		all[0].What, all[0].Hint = fmt.Sprintf("job %s: its last run has failed", s.Spec.Name), hint
		all[0].Details = append(all[0].Details, "it began at "+when(c.Started))
	}
	if c.Why != "" {
		all = append(all, Problem{What: fmt.Sprintf("job %s: %s", s.Spec.Name, c.Why), Details: []string{"the due time was " + when(c.Skipped)}, Hint: hint})
	}
	return all
}
