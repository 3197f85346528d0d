package replace

import (
	"cmp"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/object/ready"
	"skep/store/rollout"
)

// A rolling update stores no progress of its own. This file derives it from the tasks, so that a new leader continues
// where the old one stopped. Each slot (replica) of the service adds to [Counts], from which the updater decides
// whether to change more slots, to finish, or to fail.
//
// A slot is dirty until it has a task of the new revision. It is then busy, and counts against the update's
// parallelism, until that task runs and the update's delay has passed. A task that dies within the monitor period is
// a failure.

// Counts sums up slots for an update.
type Counts struct {
	dirty     int // slots that still need the new revision
	changed   int // slots with a task of this update
	busy      int // slots that are being changed, or in the delay after it
	monitored int // slots in the monitor period after their change
	failures  int // slots whose change failed
	broken    int // dirty slots without a working task
	missed    int // slots with [Slot.Missed]
	// These slots test the new revision with a task that this update has not created: see [retried] and [restarted].
	unproven, failedAgain int
}

// Add adds o to c n times. A negative n subtracts.
func (c *Counts) Add(o Counts, n int) {
	c.dirty += n * o.dirty
	c.changed += n * o.changed
	c.busy += n * o.busy
	c.monitored += n * o.monitored
	c.failures += n * o.failures
	c.broken += n * o.broken
	c.missed += n * o.missed
	c.unproven += n * o.unproven
	c.failedAgain += n * o.failedAgain
}

// Room returns how many more slots may begin their change, within the update's parallelism.
func (c *Counts) Room(svc *object.Service) int {
	const all = 1 << 30 // stands for a parallelism of 0, which is no limit
	if rollout.Paused(svc.UpdateStatus) {
		return 0
	}
	return max(0, int(min(cmp.Or(UpdateConfig(svc).Parallelism, all), all))-c.busy)
}

// Count returns the counts of one slot, and until when they hold; zero is for ever.
func Count(svc *object.Service, s Slot, now time.Time) (c Counts, until time.Time) {
	if u := svc.UpdateStatus; UpdateActive(u) && u.StartedAt != nil {
		p := progressOf(svc, []Slot{s}, *u.StartedAt, now)
		return p.Counts, loop.Earliest(p.next, p.monitoredUntil)
	}
	c.addDirty(s)
	return c, until
}

func (c *Counts) addDirty(s Slot) {
	if s.Dirty {
		c.dirty++
	}
	if s.Dirty && s.broken() {
		c.broken++
	}
	if s.Missed {
		c.missed++
	}
}

// progress is the progress of an update.
type progress struct {
	Counts
	// failed names the task of the last slot that failed.
	failed string
	// monitoredUntil is the end of the last monitor period. next is the earliest time at which a slot stops
	// being busy or unproven without any change of its tasks.
	monitoredUntil, next time.Time
}

// Deciding returns the task that decides whether the update that began at started
// succeeded in a slot: the first task that the update created there. Later ones come
// from the restart policy and do not count. tasks are the slot's, the oldest first. The
// result is nil for a slot that the update has not changed or that is new.
func Deciding(tasks []*object.Task, started time.Time) *object.Task {
	for _, t := range tasks {
		stopped := object.Rank(t.DesiredState) > object.Rank(swarm.TaskStateRunning) && t.RunningSince == 0 && !Died(t)
		if t.Replaces != "" && !t.CreatedAt.Before(started) && !stopped {
			return t
		}
	}
	return nil
}

func progressOf(svc *object.Service, slots []Slot, started, now time.Time) progress {
	var p progress
	judged := Judged(svc)
	for _, s := range slots {
		p.addDirty(s)
		failuresBefore := p.failures
		if t := Deciding(s.New, started); t != nil {
			p.addChanged(svc, t, heldBack(svc, t, s.HasReadyOld), judged, now)
		}
		countedAsFailed := p.failures != failuresBefore
		if t := cmp.Or(restarted(s.New, started), retried(s.New, started)); t != nil && !s.Dirty && !countedAsFailed {
			p.addRetried(svc, t, heldBack(svc, t, s.HasReadyOld) > 0, now)
		}
	}
	return p
}

// addChanged counts a task that [Deciding] has returned. held is the result of [heldBack].
func (p *progress) addChanged(svc *object.Service, t *object.Task, held time.Duration, judged bool, now time.Time) {
	cfg := UpdateConfig(svc)
	p.changed++
	// If ok is set, at is when the task began to run or ended. Otherwise at is the deadline for its start.
	at, ok := done(t, startTimeout(svc, t))
	if held > 0 {
		at, ok = at.Add(held), false // until it is ready or has failed, it counts as still starting
	}
	if ok && at.Sub(now) > Skew {
		at = now.Add(-cfg.Monitor - cfg.Delay) // the clock was set back, and how long ago is not known
	}
	if stillStarting := at.IsZero() || at.After(now); stillStarting {
		p.busy++
		p.next = loop.Earliest(p.next, at)
		return
	}
	if timedOut := !ok; timedOut || failed(t, cfg.Monitor) && !isSetup(svc, t) {
		p.failures++
		p.failed = nameFailure(t)
	}
	if end := at.Add(cfg.Monitor); end.After(now) {
		p.monitored++
		if end.After(p.monitoredUntil) {
			p.monitoredUntil = end
		}
	}
	if free := at.Add(pauseAfter(t, cfg, judged)); free.After(now) {
		p.busy++
		p.next = loop.Earliest(p.next, free)
	}
}

// nameFailure names a task that has failed, for the message of its update.
func nameFailure(t *object.Task) string {
	if t.Reason == object.ReasonFailsRequests {
		return t.ID + ": " + t.Status.Err // stopping the task will overwrite this error
	}
	return t.ID
}

// isSetup reports whether a task was meant to end: its service is from a Compose file, it has exited
// successfully, and its restart policy does not start it again. So was a worker of a stack that has done its work.
func isSetup(svc *object.Service, t *object.Task) bool {
	hasWorked := t.RunningSince != 0 && ready.EndsByDesign(&svc.Spec, t.Status.State, time.Duration(t.AppliedAt-t.RunningSince))
	if hasWorked && svc.Spec.Labels[labelspec.Stack] != "" {
		return true
	}
	policy := svc.Spec.TaskTemplate.RestartPolicy
	stays := policy != nil && (policy.Condition == swarm.RestartPolicyConditionNone || policy.Condition == swarm.RestartPolicyConditionOnFailure)
	return stays && t.Status.State == swarm.TaskStateComplete && labelspec.ReportsHealth(svc.Spec.Labels)
}

// done returns when a task's start was over, because it began to run or ended, and true. For a task that is still
// starting, it returns the time at which that will have taken longer than stuck, and false. For a task that cannot
// start yet, because it is held back or waits for a node, it returns the zero time and true.
func done(t *object.Task, stuck time.Duration) (at time.Time, ok bool) {
	rank := object.Rank(t.Status.State)
	applied := t.Status.Timestamp // when it was assigned
	if t.AppliedAt != 0 {
		applied = time.Unix(0, t.AppliedAt)
	}
	prepares := t.DesiredState == swarm.TaskStateReady && t.Status.State == swarm.TaskStatePreparing
	switch {
	case t.RunningSince != 0:
		return time.Unix(0, t.RunningSince), true
	case rank >= object.Rank(swarm.TaskStateRunning):
		return applied, true
	case rank < object.Rank(swarm.TaskStateAssigned) || t.DesiredState != swarm.TaskStateRunning && !prepares:
		return time.Time{}, true
	default:
		return applied.Add(stuck), false
	}
}

// startTimeout returns how long a task of the service may stay in one state before it runs.
func startTimeout(svc *object.Service, t *object.Task) time.Duration {
	if t.Reason == object.ReasonNotServing && Judged(svc) { // its site may be down meanwhile
		return ready.Limit(&svc.Spec)
	}
	if c := svc.Spec.TaskTemplate.ContainerSpec; c != nil && c.Healthcheck != nil {
		h := c.Healthcheck
		return stuck + h.StartPeriod + time.Duration(max(1, h.Retries))*(h.Interval+h.Timeout)
	}
	return stuck
}

// failed reports whether a task ended by itself before it ran, or within the
// monitor period after that, or while it did not respond, or has failed its requests.
func failed(t *object.Task, monitor time.Duration) bool {
	if t.Reason == object.ReasonFailsRequests {
		return true
	}
	wasMonitored := t.RunningSince == 0 || t.AppliedAt-t.RunningSince <= int64(monitor)
	return Died(t) && (wasMonitored || ready.Stored(t).Response > object.RespondsWell)
}
