package release

import (
	"slices"
	"time"

	"skep/store/object"
)

const (
	// patience is how long a service may fail while no other is starting. Programs often fail until
	// the database that they need has set itself up.
	patience = 30 * time.Second
	// slowStart is how long a task may run without serving, unless its update monitors it for longer.
	slowStart = 90 * time.Second
	// calm is how long all services must have run for a release to succeed.
	calm = 10 * time.Second
)

// verdict decides when a release has its outcome. It has only timers, which a new leader begins anew.
type verdict struct {
	// failingSince is by service. A task that keeps crashing runs now and then, so that does not take
	// the time back. silentSince is taken back by each task that serves.
	failingSince, silentSince map[string]time.Time
	// busy is when a service was last seen on its way.
	busy time.Time
}

func newVerdict(now time.Time) *verdict {
	return &verdict{failingSince: map[string]time.Time{}, silentSince: map[string]time.Time{}, busy: now}
}

// outcome returns that of a release whose steps stand as all says, by their names.
func (v *verdict) outcome(r *object.Release, all map[string]standing, now time.Time) object.Outcome {
	some := func(conditions ...condition) bool {
		for _, o := range all {
			if slices.Contains(conditions, o.condition) {
				return true
			}
		}
		return false
	}
	hasFailed, isMonitored, isFresh := false, false, r.Retry
	othersStart := some(starting, silent)
	for name, o := range all {
		step := r.Step(name)
		// A service that the release has not touched does not cut the changes of the others short.
		isFinal := o.condition == failed && (step.Changes() || !othersStart)
		isOverdue := v.hasFailedTooLong(name, o, othersStart, now)
		isTooSlow := v.isSilentTooLong(step, o, now)
		hasFailed = hasFailed || isFinal || isOverdue || isTooSlow
		isMonitored = isMonitored || o.monitored
		isFresh = isFresh || o.fresh
	}
	switch {
	case some(replaced):
		return object.Superseded
	case hasFailed:
		return object.Failed
	case some(waiting, starting, silent, failing):
		v.busy = now
	case !isMonitored && (!isFresh || now.Sub(v.busy) >= calm):
		return object.Succeeded
	}
	return object.Deploying
}

func (v *verdict) hasFailedTooLong(name string, o standing, othersStart bool, now time.Time) bool {
	if o.condition != failing {
		return false
	}
	if _, seen := v.failingSince[name]; !seen || othersStart {
		v.failingSince[name] = now
	}
	return now.Sub(v.failingSince[name]) >= patience
}

func (v *verdict) isSilentTooLong(step *object.ReleaseStep, o standing, now time.Time) bool {
	if o.condition != silent {
		delete(v.silentSince, step.Name)
		return false
	}
	if _, seen := v.silentSince[step.Name]; !seen {
		v.silentSince[step.Name] = now
	}
	limit := slowStart
	if u := step.Spec.UpdateConfig; u != nil {
		limit = max(limit, u.Monitor)
	}
	return now.Sub(v.silentSince[step.Name]) >= limit
}
