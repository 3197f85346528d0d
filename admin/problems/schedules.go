package problems

import (
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// scheduledJob reports a job with a schedule from the failure of a run until a run succeeds, and
// a run that did not take place.
func scheduledJob(s swarm.Service, c object.CronStatus, tasks []swarm.Task) []Problem {
	when := func(at int64) string { return time.Unix(0, at).UTC().Format("2006-01-02 15:04 MST") }
	hint := fmt.Sprintf("skep service ps --no-trunc %[1]s  # to run it now: skep service update --force %[1]s", s.Spec.Name)
	all, earlier := job(s, tasks), failedEarlier(s, c, tasks)
	failed := New(JobFailed, s.Spec.Name, "its last run has failed").WithHint(hint)
	since := lackingSince(earlier)
	switch {
	case c.Failed():
		why := []string{"a task was stopped before it completed, or no node could run one"}
		if len(all) > 0 {
			why = all[0].Details
		}
		all = []Problem{failed.WithSince(earliest(since, unixTime(c.Ended))).WithDetails(why...).WithDetails("the run started at " + when(c.Started))}
	case len(earlier) > 0:
		// The record has only the run that is under way, and that has not shown yet that the job works.
		all = []Problem{failed.WithSince(since).WithDetails(reasons(earlier)...).WithDetails("the next run started at " + when(c.Started))}
	}
	if c.Why != "" {
		all = append(all, New(JobSkipped, s.Spec.Name, c.Why).WithSince(unixTime(c.Skipped)).WithDetails("the run was scheduled for "+when(c.Skipped)).WithHint(hint))
	}
	return all
}

// failedEarlier returns the tasks that have failed in earlier runs of a job, since its last success.
func failedEarlier(s swarm.Service, c object.CronStatus, tasks []swarm.Task) []swarm.Task {
	return slices.DeleteFunc(slices.Clone(tasks), func(t swarm.Task) bool {
		earlierRun := t.JobIteration != nil && *t.JobIteration != s.JobStatus.JobIteration
		return !earlierRun || t.Status.Err == "" || !t.CreatedAt.After(unixTime(c.Succeeded))
	})
}
