package release

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/store/object"
)

// The outcome of a release is decided within minutes of its tasks starting. But a service may crash later, or
// recover after its release has failed. Only a good release may become the target of a rollback, so the last release is
// checked again when the next one is stored. This file has that second check.

const (
	// provenUptime is how long one task must have run for us to assume that the code works, and that the crashes of
	// other tasks have another cause.
	provenUptime = 5 * time.Minute
)

// Finalized returns a copy of a stack's last release with its final outcome. Call it when the next release is stored,
// because no runner looks at last after that.
func Finalized(last *object.Release, now State, at time.Time) *object.Release {
	r := object.Copy(last)
	r.Atomic = r.Atomic && r.Outcome == object.Failed // see [RolledBack]
	switch r.Outcome {
	case object.Deploying:
		r.Begun = true
		r.Ended = at
		switch {
		case r.Error != "": // a failed rollback that was being reverted (see revert.go)
			r.Outcome = object.Failed
		case now.runsWithoutCrashes(last):
			r.Outcome = object.Succeeded
		default:
			r.Outcome = object.Superseded
			r.Error = "a later release superseded it"
		}
	case object.Succeeded:
		for _, step := range decidingSteps(r) {
			now.noteCrashes(r, step, at, !last.Atomic)
		}
	default:
	}
	return r
}

// noteCrashes marks the step of a service that has crashed since its release succeeded. If that is clearly the
// release's fault, the outcome becomes Failed. Otherwise the outcome stays, and [RollbackTarget] reports a doubt if it
// chooses this release. Only a release that isUnwatched can fail here: a [Watcher] has better evidence.
func (s State) noteCrashes(r *object.Release, step *object.ReleaseStep, at time.Time, isUnwatched bool) {
	crashes := slices.DeleteFunc(s.crashesOf(step, at), func(t Task) bool { return t.Status.Timestamp.Before(r.Ended) })
	wasKilledOnce := len(crashes) == 1 && crashes[0].wasKilled()
	if len(crashes) == 0 || wasKilledOnce { // a single kill by a signal says nothing about the code
		return
	}
	status := failureStatus(failing, "crashed after the release", crashes)
	step.Fails = true
	step.State = status.state
	step.Task = status.failedTask
	r.Error = strings.TrimSpace(fmt.Sprintf("%s\nservice %s: %s", r.Error, step.Name, step.State))
	// An application that exits while its database restarts crashes a few times, and then stays up. That is not the
	// release's fault.
	hasStayedUp := func(t Task) bool { return t.runs() && t.lifetime(at) > 2*crashes[0].lifetime(at) }
	keepsCrashing := len(crashes) > 1 && !slices.ContainsFunc(s.tasksOf(s.Service(step.Name)), hasStayedUp)
	if keepsCrashing && isUnwatched && at.Sub(r.Ended) < WatchTime {
		r.Outcome = object.Failed
	}
}

// crashesOf returns the tasks that have crashed with the code of a step, unless one has run it for [provenUptime].
func (s State) crashesOf(step *object.ReleaseStep, at time.Time) []Task {
	live := s.Service(step.Name)
	isServer := live != nil && live.JobStatus == nil
	if !isServer || !sameCode(live.Spec, *step.Spec) {
		return nil
	}
	tasks := slices.DeleteFunc(s.tasksOf(live), func(t Task) bool { return !t.UpToDate })
	if slices.ContainsFunc(tasks, func(t Task) bool { return t.lifetime(at) >= provenUptime }) {
		return nil
	}
	return slices.DeleteFunc(groupTasks(live, tasks, 0).crashed, func(t Task) bool { return !t.hasExited() })
}

// decidingSteps returns the steps whose services decide the outcome of a release: those that have a spec, except
// bystanders.
func decidingSteps(r *object.Release) (steps []*object.ReleaseStep) {
	for i := range r.Steps {
		if step := &r.Steps[i]; step.Spec != nil && !step.Bystander {
			steps = append(steps, step)
		}
	}
	return steps
}

// runsWithoutCrashes reports whether every step of a release has been sent, and its services run and have not crashed.
// It stands in for the [verdict] if a release is superseded before the verdict's timers have expired.
func (s State) runsWithoutCrashes(r *object.Release) bool {
	return allSent(r) && !slices.ContainsFunc(decidingSteps(r), func(step *object.ReleaseStep) bool {
		if s.statusOf(r, step).condition != settled {
			return true
		}
		live := s.Service(step.Name)
		return slices.ContainsFunc(groupTasks(live, s.tasksOf(live), r.Since).crashed, func(t Task) bool { return t.UpToDate })
	})
}

// hasRecovered reports whether all services of a failed release run its code by now, and stay up.
func (s State) hasRecovered(r *object.Release, at time.Time) bool {
	isDown := func(step *object.ReleaseStep) bool {
		return !s.runsAsPlanned(r, *step) || len(s.crashesOf(step, at)) > 0
	}
	return r.Outcome == object.Failed && allSent(r) && !slices.ContainsFunc(decidingSteps(r), isDown)
}

// runsAsPlanned reports whether a service now runs with the spec of its step in a finished release, even if its update
// is still paused.
func (s State) runsAsPlanned(r *object.Release, step object.ReleaseStep) bool {
	step.Action = object.StepKeep
	return s.statusOf(r, &step).condition == settled
}

// Lingers reports whether the failure of a stack's last release still matters, because a step was never sent or a
// service that failed still does not run. It is false once a user has removed that service, or deployed other code.
func Lingers(last *object.Release, now State) bool {
	if last.Outcome != object.Failed || len(now.unrecorded(last)) > 0 {
		return false
	}
	return !allSent(last) || slices.ContainsFunc(decidingSteps(last), func(step *object.ReleaseStep) bool {
		exists := now.Service(step.Name) != nil
		return step.Fails && exists && (!now.runsAsPlanned(last, *step) || now.crashLoop(step, time.Time{}, time.Now()).exists())
	})
}

// RolledBack returns the failed release that the last one of a history has undone by itself, or nil.
func RolledBack(history []*object.Release) *object.Release {
	if len(history) < 2 {
		return nil
	}
	last, earlier := history[len(history)-1], history[:len(history)-1]
	failed := earlier[len(earlier)-1]
	if isAsFound := failed.By == "" && len(earlier) > 1; isAsFound {
		failed = earlier[len(earlier)-2]
	}
	if last.IsRollback() && !last.IsRecorded() && failed.Atomic && failed.Outcome == object.Failed {
		return failed
	}
	return nil
}

// StayedSince returns a release after target that failed after its deploy and was not rolled back, or nil. Its visitors
// may have changed the data since, so no later release is rolled back past it automatically.
func StayedSince(target *object.Release, history []*object.Release) *object.Release {
	failedLate := func(step object.ReleaseStep) bool { return step.Fails && hasWorked(&step) }
	for _, r := range history {
		hasStayed := r.Outcome == object.Failed && !r.Atomic && !r.IsRollback()
		if r.Number > target.Number && hasStayed && slices.ContainsFunc(r.Steps, failedLate) {
			return r
		}
	}
	return nil
}

// HasNeverWorked reports whether a service has failed in every release before the last, and there is such a release.
func HasNeverWorked(service string, history []*object.Release) bool {
	hasFailed := false
	for _, r := range history[:max(0, len(history)-1)] {
		if step := r.Step(service); specIn(r, service) != nil && !step.Unsent() {
			if hasWorked(step) || r.Outcome == object.Succeeded {
				return false
			}
			hasFailed = true
		}
	}
	return hasFailed
}
