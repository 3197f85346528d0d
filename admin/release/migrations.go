package release

import (
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
	"skep/store/object/ready"
)

// An interrupted schema migration can leave a database in a state that needs manual repair. Updating or removing the
// migration's job would interrupt it, and so would restarting the database. A release therefore sends no step while a
// migration from an earlier release is running. This file detects such migrations.

// actsAsJob reports whether a service is used like a job without being declared as one. It has no ports and is never
// restarted, and of its tasks that did not fail, the last one to finish exited by itself. The task of a server would
// have been stopped instead.
func (s State) actsAsJob(live *swarm.Service) bool {
	isOneShotService := live.JobStatus == nil && runsOnce(live.Spec)
	if !isOneShotService || hasPorts(&live.Spec) {
		return false
	}
	tasks := s.tasksOf(live)
	last := slices.IndexFunc(tasks, func(t Task) bool { return object.Ended(t.Status.State) && !t.died() && !t.PreDeploy })
	return last >= 0 && tasks[last].Status.State == swarm.TaskStateComplete
}

// Migrates reports whether a service is running what may be a migration: a job without a schedule, or its pre-deploy
// command.
func (s State) Migrates(live *swarm.Service) bool {
	isJob := isRunByRelease(live) || s.actsAsJob(live)
	tasks := slices.DeleteFunc(s.tasksOf(live), func(t Task) bool { return !isJob && !t.PreDeploy })
	t := groupTasks(live, tasks, 0)
	// A node starts a task before the managers learn of it, so a task that is assigned and about to start counts as
	// running. The exception is a job that keeps crashing: it always has such a task, and the deploy that fixes it
	// would wait forever.
	isRetry := live.JobStatus != nil && len(t.crashed) > 0
	isStarting := func(t Task) bool {
		isAssigned := t.NodeID != "" && t.Reason == object.ReasonNone
		isAboutToStart := isAssigned && !isRetry
		return t.Status.State == swarm.TaskStateStarting || isAboutToStart
	}
	return len(t.running) > 0 || slices.ContainsFunc(t.pending, isStarting)
}

// mayMigrateAtStart reports whether a task of a service may be running a migration in its entrypoint, and is still
// within its startup time limit. This is a guess, so it only delays a release. Requests from other clients, which
// cannot wait, are not rejected because of it.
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
		isMigrating := live != nil && (s.Migrates(live) || s.mayMigrateAtStart(live, now))
		if !isMigrating {
			continue
		}
		// A migration that this release has started is handled by the order of the steps (see order.go).
		isOwn := step.Changes() && (step.Sent || s.wasApplied(step))
		if !isOwn && mayDisrupt(r, live) {
			return step.Name
		}
	}
	return ""
}

// mayDisrupt reports whether a release could harm the running job or migration of a service. It cannot if that is an
// unchanged job that no service waits for and whose own dependencies do not change, such as a long export.
func mayDisrupt(r *object.Release, live *swarm.Service) bool {
	name := live.Spec.Name
	needs := append(waitsFor(r.Stack, &live.Spec), name)
	isChanged := func(other object.ReleaseStep) bool { return other.Unsent() && slices.Contains(needs, other.Name) }
	isMigration := !runsOnce(live.Spec) || len(dependentsOf(r, name)) > 0
	return isMigration || slices.ContainsFunc(r.Steps, isChanged)
}

// migrationWaitStatus returns the status of a service whose step waits for a migration. For a job, the wait has no time
// limit.
func migrationWaitStatus(r *object.Release, migration string) serviceStatus {
	remedy := "deploy again with --stop-jobs"
	if r.IsRollback() {
		remedy = fmt.Sprintf("run 'skep stack rollback --stop-jobs %s'", r.Stack)
	}
	state := fmt.Sprintf("waits until the migration of %s has finished: to interrupt the migration, %s", migration, remedy)
	return serviceStatus{condition: starting, state: state, jobRunning: true, isDelayed: true}
}
