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
		why := []string{"a task was stopped before it completed, or no node could take one"}
		if len(all) > 0 {
			why = all[0].Details
		}
		all = []Problem{New(JobFailed, s.Spec.Name, "its last run has failed").WithDetails(append(why, "it began at "+when(c.Started))...).WithHint(hint)}
	}
	if c.Why != "" {
		all = append(all, New(JobSkipped, s.Spec.Name, c.Why).WithDetails("the due time was "+when(c.Skipped)).WithHint(hint))
	}
	return all
}
