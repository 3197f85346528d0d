package replace

import (
	"slices"
	"time"

	"skep/appliance/manager/loop"
	"skep/store/object"
)

// An update may find slots (replicas) that already have its revision, as when a user repeats a deploy that has
// failed. It has nothing to change there, but if it simply went on with the next slots, each repetition would break
// more of them. So the tasks of such slots count as a test of the revision: while one is unproven, because it has yet
// to pass its monitor period, the update stops no task that runs.

// retried returns the task that tests the revision in a slot which had that revision before the update began at
// started. It returns nil for other slots. tasks are the slot's tasks of that revision, the oldest first.
func retried(tasks []*object.Task, started time.Time) *object.Task {
	triedBefore := false
	for i, t := range tasks {
		triedBefore = triedBefore || t.CreatedAt.Before(started)
		// Skip a task that the managers have stopped, and one that died before this update and has a successor.
		stopped := object.Ended(t.DesiredState) && !Died(t)
		restarted := Died(t) && t.AppliedAt < started.UnixNano() && i < len(tasks)-1
		// Also skip a task that replaces none. Scaling has created it, and it may wait for a node for ever.
		if triedBefore && t.Replaces != "" && !stopped && !restarted {
			return t
		}
	}
	return nil
}

// restarted returns the task that tests the revision in a slot whose new task has died after its monitor period: the
// first restart that has died before it ran, or else the latest. It returns nil for other slots.
func restarted(tasks []*object.Task, started time.Time) *object.Task {
	first := Deciding(tasks, started)
	if first == nil || !Died(first) {
		return nil
	}
	var latest *object.Task
	for _, t := range tasks[slices.Index(tasks, first)+1:] {
		if Died(t) && t.RunningSince == 0 {
			return t
		}
		if !object.Ended(t.DesiredState) {
			latest = t
		}
	}
	return latest
}

// addRetried counts a task that [retried] or [restarted] has returned: as failed again, as unproven, or not at all if it has passed.
func (p *progress) addRetried(svc *object.Service, t *object.Task, isHeldBack bool, now time.Time) {
	monitor := UpdateConfig(svc).Monitor
	// If the task is still starting, at is its deadline. Otherwise at becomes the end of its monitor period,
	// or stays zero if the task is held back or waits for a node.
	at, ran := done(t, startTimeout(svc, t))
	if ran && !at.IsZero() {
		at = at.Add(monitor)
	}
	startTimedOut := !ran && !at.After(now)
	clockWentBack := ran && at.Sub(now) > monitor+Skew
	switch {
	case failed(t, monitor) && !isSetup(svc, t), startTimedOut:
		p.failedAgain++
		if p.failed == "" {
			p.failed = nameFailure(t)
		}
	case Died(t):
		// It ended after its monitor period, or was meant to end. Neither counts against the revision.
	case isHeldBack, at.IsZero():
		p.unproven++ // it waits for a verdict on its requests, or has not begun to start
	case at.After(now) && !clockWentBack: // it is starting, or in its monitor period
		p.unproven++
		p.next = loop.Earliest(p.next, at)
	}
}
