package release

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/store/object"
)

// A verdict sees only the first seconds of a release. A program may crash a minute later, or start after its release
// has failed. When the next release arrives, the swarm therefore looks once more at the last one, because only a good
// one may become the target of a rollback.

const (
	// provenTime is how long a task must have run to show that the crashes of others do not come from its code.
	provenTime = 5 * time.Minute
	// blameTime is how long after a release repeated crashes are held against it. Later ones may have any cause.
	blameTime = time.Hour
)

// Closed returns the last release of a stack with the outcome that it keeps once the next one has arrived.
func Closed(last *object.Release, now State, at time.Time) *object.Release {
	r := object.Copy(last)
	r.Atomic = false
	switch r.Outcome {
	case object.Deploying:
		r.Begun = true
		r.Ended = at
		switch {
		case r.Error != "": // a rollback that was returning a service to what it ran
			r.Outcome = object.Failed
		case now.works(last):
			r.Outcome = object.Succeeded
		default:
			r.Outcome = object.Superseded
			r.Error = "a later release superseded it"
		}
	case object.Succeeded:
		for _, step := range judged(r) {
			now.noteCrashes(r, step, at)
		}
	default:
	}
	return r
}

// noteCrashes marks the step of a service that has not stayed up since its release has succeeded. If that is clearly
// the release's fault, the release fails. Otherwise it is only in [Doubt].
func (s State) noteCrashes(r *object.Release, step *object.ReleaseStep, at time.Time) {
	crashes := slices.DeleteFunc(s.crashesOf(step, at), func(t Task) bool { return t.Status.Timestamp.Before(r.Ended) })
	wasKilledOnce := len(crashes) == 1 && crashes[0].wasKilled()
	if len(crashes) == 0 || wasKilledOnce {
		return
	}
	status := blame(failing, "crashed after the release", crashes)
	step.Fails = true
	step.State = status.state
	step.Task = status.culprit
	r.Error = strings.TrimSpace(fmt.Sprintf("%s\nservice %s: %s", r.Error, step.Name, step.State))
	// A program that exits while its database restarts crashes a few times, and then stays up.
	hasStayedUp := func(t Task) bool { return t.runs() && t.lifetime(at) > 2*crashes[0].lifetime(at) }
	keepsCrashing := len(crashes) > 1 && !slices.ContainsFunc(s.tasksOf(s.Service(step.Name)), hasStayedUp)
	if keepsCrashing && at.Sub(r.Ended) < blameTime {
		r.Outcome = object.Failed
	}
}

// crashesOf returns the tasks that have crashed with the code of a step, unless one has run it for [provenTime].
func (s State) crashesOf(step *object.ReleaseStep, at time.Time) []Task {
	live := s.Service(step.Name)
	isServer := live != nil && live.JobStatus == nil
	if !isServer || !sameCode(live.Spec, *step.Spec) {
		return nil
	}
	tasks := slices.DeleteFunc(s.tasksOf(live), func(t Task) bool { return !t.UpToDate })
	if slices.ContainsFunc(tasks, func(t Task) bool { return t.lifetime(at) >= provenTime }) {
		return nil
	}
	return slices.DeleteFunc(tallyOf(live, tasks, 0).crashed, func(t Task) bool { return !t.hasExited() })
}

// judged returns the steps of the services that decide the outcome of a release.
func judged(r *object.Release) (steps []*object.ReleaseStep) {
	for i := range r.Steps {
		if step := &r.Steps[i]; step.Spec != nil && !step.Bystander {
			steps = append(steps, step)
		}
	}
	return steps
}

// works reports whether every step of a release has been sent, and its services run without having crashed. It
// replaces the verdict for a release that is superseded before its timers have run out.
func (s State) works(r *object.Release) bool {
	return allSent(r) && !slices.ContainsFunc(judged(r), func(step *object.ReleaseStep) bool {
		if s.statusOf(r, step).condition != settled {
			return true
		}
		live := s.Service(step.Name)
		return slices.ContainsFunc(tallyOf(live, s.tasksOf(live), r.Since).crashed, func(t Task) bool { return t.UpToDate })
	})
}

// hasRecovered reports whether all services of a failed release run its code by now, and stay up.
func (s State) hasRecovered(r *object.Release, at time.Time) bool {
	isDown := func(step *object.ReleaseStep) bool { return !s.runsNow(r, *step) || len(s.crashesOf(step, at)) > 0 }
	return r.Outcome == object.Failed && allSent(r) && !slices.ContainsFunc(judged(r), isDown)
}

// runsNow reports whether a service runs as a step of a finished release wanted, even if its update is still paused.
func (s State) runsNow(r *object.Release, step object.ReleaseStep) bool {
	step.Action = object.StepKeep
	return s.statusOf(r, &step).condition == settled
}

// Lingers reports whether the failure of a stack's last release still matters, because a step was never sent or a
// service that failed still does not run. It is false once a user has removed that service, or deployed other code.
func Lingers(last *object.Release, now State) bool {
	if last.Outcome != object.Failed || len(now.unrecorded(last)) > 0 {
		return false
	}
	return !allSent(last) || slices.ContainsFunc(judged(last), func(step *object.ReleaseStep) bool {
		exists := now.Service(step.Name) != nil
		hasRetreated := step.Fails && exists
		return hasRetreated && !now.runsNow(last, *step)
	})
}
