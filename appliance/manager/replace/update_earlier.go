package replace

// An update may find slots that already have its revision, as when a deploy that has failed is sent
// again. It does not change them, but their tasks show whether the revision works. It takes no task
// that runs while one of those has yet to pass its monitor period.

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/store/object"
)

// retried returns the task with which a slot goes on trying a revision that it had before the update
// began, or nil. tasks are the slot's of that revision, the oldest first.
func retried(tasks []*object.Task, started time.Time) *object.Task {
	triedBefore := false
	for i, t := range tasks {
		triedBefore = triedBefore || t.CreatedAt.Before(started)
		stopped := object.Ended(t.DesiredState) && !Died(t)
		restarted := Died(t) && t.AppliedAt < started.UnixNano() && i < len(tasks)-1
		// The first task of a slot is there because of the number of replicas, and may wait for a node for ever.
		if triedBefore && t.Replaces != "" && !stopped && !restarted {
			return t
		}
	}
	return nil
}

// addRetried counts a task that [retried] has returned.
func (p *progress) addRetried(svc *object.Service, t *object.Task, now time.Time) {
	monitor := UpdateConfig(svc).Monitor
	// If the task is still starting, at is its deadline. Otherwise at becomes the end of its monitor period,
	// or stays zero if the task is held back or waits for a node.
	at, ran := done(t, startTimeout(svc))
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
	case t.Reason.InDoubt() && t.Status.State == swarm.TaskStateRunning, at.IsZero():
		p.unproven++
	case at.After(now) && !clockWentBack:
		p.unproven++
		p.next = loop.Earliest(p.next, at)
	}
}
