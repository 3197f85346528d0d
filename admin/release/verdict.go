package release

import (
	"maps"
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
	// failing is by service. A task that keeps crashing runs now and then, so only a longer time
	// without a failure ends such a span. silentSince is taken back by each task that serves.
	failing     map[string]span
	silentSince map[string]time.Time
	// busy is when a service was last seen on its way, and moving when one was doing more than to wait.
	busy, moving time.Time
}

type span struct{ first, last time.Time }

func newVerdict(now time.Time) *verdict {
	return &verdict{failing: map[string]span{}, silentSince: map[string]time.Time{}, busy: now, moving: now}
}

// outcome returns that of a release whose steps stand as all says, by their names.
func (v *verdict) outcome(r *object.Release, all map[string]standing, now time.Time) object.Outcome {
	all = maps.Clone(all)
	maps.DeleteFunc(all, func(name string, o standing) bool { return r.Step(name).Bystander && o.condition != replaced })
	some := func(conditions ...condition) bool {
		return anyOf(all, func(o standing) bool { return slices.Contains(conditions, o.condition) })
	}
	othersStart := some(starting, silent)
	if othersStart || !some(waiting) {
		v.moving = now
	}
	// What the services wait for is not of this release, or it would be on its way.
	hasFailed := now.Sub(v.moving) >= slowStart
	for name, o := range all {
		step := r.Step(name)
		// A service that the release has not touched does not cut the changes of the others short.
		isFinal := o.condition == failed && (step.Changes() || !othersStart)
		isOverdue := v.hasFailedTooLong(name, o, othersStart, now)
		isTooSlow := v.isSilentTooLong(step, o, now)
		hasFailed = hasFailed || isFinal || isOverdue || isTooSlow
	}
	isFresh := r.Retry || anyOf(all, func(o standing) bool { return o.fresh })
	switch {
	case some(replaced):
		return object.Superseded
	case hasFailed && anyOf(all, func(o standing) bool { return o.works }): // a rollback would stop a migration halfway
	case hasFailed:
		return object.Failed
	case some(waiting, starting, silent, failing):
		v.busy = now
	case anyOf(all, func(o standing) bool { return o.monitored }):
	case !isFresh || now.Sub(v.busy) >= calm:
		return object.Succeeded
	}
	return object.Deploying
}

func anyOf(all map[string]standing, is func(standing) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(all)), is)
}

func (v *verdict) hasFailedTooLong(name string, o standing, othersStart bool, now time.Time) bool {
	if o.condition != failing {
		return false
	}
	s, seen := v.failing[name]
	if hasRecovered := now.Sub(s.last) > 2*calm; !seen || othersStart || hasRecovered {
		s.first = now
	}
	s.last = now
	v.failing[name] = s
	return now.Sub(s.first) >= patience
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
