package release

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"skep/store/object"
	"skep/store/object/ready"
)

const (
	// failureGrace is how long a service may keep failing while no other service is starting. Applications often crash
	// until the database that they need has initialised itself.
	failureGrace = 30 * time.Second
	// stuckTime is how long services may wait for others while none is starting.
	stuckTime = 90 * time.Second
	// stableTime is how long all services must have run for a release to succeed.
	stableTime = ready.DefaultMonitor
)

// verdict decides when a release has succeeded or failed. One snapshot of the services cannot tell, because
// they often fail briefly while others start, and a task that runs now may crash a second later. A verdict
// therefore measures how long each condition lasts. It is not stored, so a new leader restarts its timers.
type verdict struct {
	// failing has the period during which each service has been failing, by name. A task that keeps
	// crashing runs now and then, so only a longer time without a failure ends the period.
	failing map[string]span
	// notServingSince is when each service was first seen with a task that runs but does not serve, by name. The entry
	// is deleted as soon as the service is in any other condition.
	notServingSince map[string]time.Time
	// lastUnsettled is when a service was last seen waiting, starting, not serving or failing.
	lastUnsettled time.Time
	// lastProgress is when the release was last seen not to be stuck. It is stuck while some services
	// wait and none is starting.
	lastProgress time.Time
}

type span struct{ first, last time.Time }

func newVerdict(now time.Time) *verdict {
	return &verdict{
		failing:         map[string]span{},
		notServingSince: map[string]time.Time{},
		lastUnsettled:   now,
		lastProgress:    now,
	}
}

// outcome updates the timers, and returns the outcome of a release, or Deploying if it is still open. statuses has
// the status of each service, by name.
func (v *verdict) outcome(r *object.Release, statuses map[string]serviceStatus, now time.Time) object.Outcome {
	// A bystander is a service that must not decide the outcome, usually because the release does not change it. It is
	// ignored, unless somebody else has changed it since.
	statuses = maps.Clone(statuses)
	maps.DeleteFunc(statuses, func(name string, status serviceStatus) bool {
		return r.Step(name).Bystander && status.condition != replaced
	})

	hasFailed := v.hasFailed(r, statuses, now)
	jobIsRunning := anyOf(statuses, func(status serviceStatus) bool { return status.jobRunning })
	isMonitored := anyOf(statuses, func(status serviceStatus) bool { return status.monitored })
	// A recorded release follows "docker stack deploy", which sends one service at a time, so more may be coming.
	mayGrow := r.IsRecorded() && r.By != ""
	// Retry is set if this release has failed before. Its tasks then have to prove that they stay up, even if none is
	// new.
	mustStayUp := r.Retry || mayGrow || anyOf(statuses, func(status serviceStatus) bool { return status.hasNewTask })
	switch {
	case anyIn(statuses, replaced):
		return object.Superseded
	case hasFailed && jobIsRunning:
		return object.Deploying // wait for the migration, so that its result is reported too
	case hasFailed && r.Atomic && v.mayInterruptMigration(r, statuses, now):
		return object.Deploying // the automatic rollback would start at once, and interrupt it
	case hasFailed:
		return object.Failed
	case anyIn(statuses, waiting, starting, notServing, failing):
		v.lastUnsettled = now
		return object.Deploying
	case isMonitored:
		return object.Deploying // the swarm may still pause an update, or roll it back
	case mustStayUp && now.Sub(v.lastUnsettled) < monitorOf(r):
		return object.Deploying // the tasks may yet crash
	}
	return object.Succeeded
}

// monitorOf returns how long the services of a release must have run. A shorter monitor period than [stableTime] counts
// only if the leader keeps watching the release, and if all services that it changes have one.
func monitorOf(r *object.Release) (longest time.Duration) {
	for _, step := range decidingSteps(r) {
		if u := step.Spec.UpdateConfig; r.Atomic && u != nil && u.Monitor > 0 {
			longest = max(longest, min(u.Monitor, stableTime))
		} else if !object.IsJob(step.Spec.Mode) {
			return stableTime
		}
	}
	return cmp.Or(longest, stableTime)
}

// hasFailed updates the timers for failures, and reports whether the release is stuck or a service has failed.
func (v *verdict) hasFailed(r *object.Release, statuses map[string]serviceStatus, now time.Time) bool {
	someStart := anyIn(statuses, starting, notServing)
	// If services wait while none is starting, they wait for something that this release will not provide.
	isStuck := anyIn(statuses, waiting) && !someStart
	if !isStuck {
		v.lastProgress = now
	}
	hasFailed := now.Sub(v.lastProgress) >= stuckTime
	// The loop does not stop at the first failure, because it has to update the timers of every service.
	for name, status := range statuses {
		step := r.Step(name)
		// The failure of a service that the release does not change counts only once the others have started.
		isFinal := status.condition == failed && (step.Changes() || !someStart)
		isOverdue := v.hasFailedTooLong(name, status, someStart || mayAwaitDependency(r, step, statuses, now), now)
		isTooSlow := v.hasNotServedTooLong(step, status, now)
		hasFailed = hasFailed || isFinal || isOverdue || isTooSlow
	}
	return hasFailed
}

// mayAwaitDependency reports whether a service may be failing only because a dependency has not opened its port yet,
// and that dependency is still within its time limit. A database counts as running at once, but may then take minutes
// to create its files.
func mayAwaitDependency(r *object.Release, step *object.ReleaseStep, statuses map[string]serviceStatus, now time.Time) bool {
	return step.Spec != nil && slices.ContainsFunc(waitsFor(r.Stack, step.Spec), func(name string) bool {
		since := statuses[name].closedSince
		return !since.IsZero() && now.Sub(since) < ready.Limit(r.Step(name).Spec)
	})
}

// mayInterruptMigration reports whether a new task may be running a migration at startup, and is still within its time
// limit.
func (v *verdict) mayInterruptMigration(r *object.Release, statuses map[string]serviceStatus, now time.Time) bool {
	for name, status := range statuses {
		if status.mayMigrate && !v.hasNotServedTooLong(r.Step(name), status, now) {
			return true
		}
	}
	return false
}

// anyIn reports whether a service is in one of the conditions.
func anyIn(statuses map[string]serviceStatus, conditions ...condition) bool {
	return anyOf(statuses, func(status serviceStatus) bool { return slices.Contains(conditions, status.condition) })
}

func anyOf(statuses map[string]serviceStatus, is func(serviceStatus) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(statuses)), is)
}

// hasFailedTooLong updates a service's timer, and reports whether the service has been failing for longer
// than [failureGrace]. The timer restarts while other services start, since this one may need them.
func (v *verdict) hasFailedTooLong(name string, status serviceStatus, othersStart bool, now time.Time) bool {
	if status.condition != failing {
		return false
	}
	period, seen := v.failing[name]
	hadRecovered := now.Sub(period.last) > 2*stableTime
	isNewFailure := !seen || hadRecovered
	if isNewFailure || othersStart {
		period.first = now
	}
	period.last = now
	v.failing[name] = period
	return now.Sub(period.first) >= failureGrace
}

// hasNotServedTooLong updates a service's timer, and reports whether its task has run too long without serving.
func (v *verdict) hasNotServedTooLong(step *object.ReleaseStep, status serviceStatus, now time.Time) bool {
	if status.condition != notServing {
		delete(v.notServingSince, step.Name)
		return false
	}
	if _, seen := v.notServingSince[step.Name]; !seen {
		v.notServingSince[step.Name] = now
	}
	return now.Sub(v.notServingSince[step.Name]) >= status.limit(step)
}
