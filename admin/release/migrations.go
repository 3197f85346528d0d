package release

import (
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
	"skep/store/object/ready"
)

// A migration that is cut halfway can leave a database that only a person can mend. Updating or removing its job would
// cut it, and so would restarting the database. A release therefore sends nothing while the migration of an earlier
// one runs.

// actsAsJob reports whether a service is used like a job without being declared as one: it has no ports and is never
// restarted, and its last task to end without a failure did so by itself. A server's task is stopped instead.
func (s State) actsAsJob(live *swarm.Service) bool {
	isOneShotService := live.JobStatus == nil && runsOnce(live.Spec)
	if !isOneShotService || hasPorts(&live.Spec) {
		return false
	}
	tasks := s.tasksOf(live)
	last := slices.IndexFunc(tasks, func(t Task) bool { return object.Ended(t.Status.State) && !t.died() && !t.PreDeploy })
	return last >= 0 && tasks[last].Status.State == swarm.TaskStateComplete
}

// Migrates reports whether a service runs a job without a schedule, or its pre-deploy command.
func (s State) Migrates(live *swarm.Service) bool {
	isJob := isRunByRelease(live) || s.actsAsJob(live)
	tasks := slices.DeleteFunc(s.tasksOf(live), func(t Task) bool { return !isJob && !t.PreDeploy })
	t := tallyOf(live, tasks, 0)
	// A node starts a task before the swarm hears of it, so one that is on its way counts. A job that keeps crashing
	// always has such a task, though, and its fix would wait for ever.
	isRetry := live.JobStatus != nil && len(t.crashed) > 0
	isOnItsWay := func(t Task) bool {
		isFree := t.NodeID != "" && t.Reason == object.ReasonNone
		isAboutToStart := isFree && !isRetry
		return t.Status.State == swarm.TaskStateStarting || isAboutToStart
	}
	return len(t.running) > 0 || slices.ContainsFunc(t.pending, isOnItsWay)
}

// mayMigrateAtStart reports whether a task of a service may be running a migration in its entrypoint, and has time left
// for that. This is a guess, so it only delays a release. Other clients, which cannot wait, are not refused for it.
func (s State) mayMigrateAtStart(live *swarm.Service, now time.Time) bool {
	return slices.ContainsFunc(s.tasksOf(live), func(t Task) bool {
		return !t.isStopping() && object.MayBeMigrating(t.Status) && now.Sub(t.Status.Timestamp) < ready.Limit(&live.Spec)
	})
}

// awaitedMigration returns the service whose migration keeps a release from sending its steps, or "".
func (s State) awaitedMigration(r *object.Release, now time.Time) string {
	if r.StopsJobs || allSent(r) {
		return ""
	}
	for i := range r.Steps {
		step := &r.Steps[i]
		live := s.Service(step.Name)
		if live == nil || !s.Migrates(live) && !s.mayMigrateAtStart(live, now) {
			continue
		}
		isOwn := step.Changes() && (step.Sent || s.hasArrived(step))
		if !isOwn && concerns(r, live) {
			return step.Name
		}
	}
	return ""
}

// concerns reports whether a release could harm what a service runs once. It cannot if that is an unchanged job which
// no service waits for, and whose own dependencies stay as they are, such as a long export.
func concerns(r *object.Release, live *swarm.Service) bool {
	name := live.Spec.Name
	needs := append(waitsFor(r.Stack, &live.Spec), name)
	isChanged := func(other object.ReleaseStep) bool { return other.Unsent() && slices.Contains(needs, other.Name) }
	isMigration := !runsOnce(live.Spec) || len(dependentsOf(r, name)) > 0
	return isMigration || slices.ContainsFunc(r.Steps, isChanged)
}

// awaiting returns the status of a service whose step waits for a migration. For a job, the wait has no time limit.
func awaiting(r *object.Release, migration string) serviceStatus {
	way := "deploy again with --stop-jobs"
	if r.IsRollback() {
		way = fmt.Sprintf("run 'skep stack rollback --stop-jobs %s'", r.Stack)
	}
	state := fmt.Sprintf("waits until the migration of %s has finished: to interrupt the migration, %s", migration, way)
	return serviceStatus{condition: starting, state: state, jobRunning: true, isHeldUp: true}
}
