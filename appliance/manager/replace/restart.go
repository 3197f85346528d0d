package replace

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// DefaultRestartDelay is the delay of a policy without one.
const DefaultRestartDelay = 5 * time.Second

// Skew is how far the clocks of two leaders may differ.
const Skew = 5 * time.Second

// RestartCondition returns the policy's condition, or the default.
func RestartCondition(p *swarm.RestartPolicy) swarm.RestartPolicyCondition {
	if p == nil || p.Condition == "" {
		return swarm.RestartPolicyConditionAny
	}
	return p.Condition
}

// RestartDelay returns the policy's delay, or the default.
func RestartDelay(p *swarm.RestartPolicy) time.Duration {
	if p == nil || p.Delay == nil {
		return DefaultRestartDelay
	}
	return *p.Delay
}

// MaxAttempts returns the number of replacements that the policy allows; 0 means no limit.
func MaxAttempts(p *swarm.RestartPolicy) uint64 {
	if p == nil || p.MaxAttempts == nil {
		return 0
	}
	return *p.MaxAttempts
}

// Died reports whether a task ended by itself.
func Died(t *object.Task) bool {
	if Evicted(t) || Displaced(t) {
		return false
	}
	switch t.Status.State {
	case swarm.TaskStateComplete, swarm.TaskStateFailed, swarm.TaskStateRejected:
		return true
	default:
		return false
	}
}

// RestartAllowed reports whether the policy allows the replacement of the ended task dead.
// tried are the tasks of its slot with the same revision, dead included: all but the
// first are restart attempts. Displaced tasks are left out.
func RestartAllowed(p *swarm.RestartPolicy, dead *object.Task, tried []*object.Task) bool {
	if Displaced(dead) {
		return true
	}
	switch RestartCondition(p) {
	case swarm.RestartPolicyConditionNone:
		return false
	case swarm.RestartPolicyConditionOnFailure:
		if dead.Status.State == swarm.TaskStateComplete {
			return false
		}
	case swarm.RestartPolicyConditionAny:
	default:
	}
	limit := MaxAttempts(p)
	if limit == 0 || !Died(dead) {
		return true
	}
	var first *object.Task
	for _, t := range tried {
		if first == nil || t.CreatedAt.Before(first.CreatedAt) {
			first = t
		}
	}
	attempts := uint64(0)
	for _, t := range tried {
		if t != first && counts(p, t, dead) {
			attempts++
		}
	}
	return attempts < limit
}

// counts reports whether an attempt falls in the policy's window. The window ends when
// dead died, so the answer does not change with time.
func counts(p *swarm.RestartPolicy, attempt, dead *object.Task) bool {
	if p.Window == nil || *p.Window == 0 {
		return true
	}
	died := dead.Status.Timestamp
	if dead.AppliedAt != 0 {
		died = time.Unix(0, dead.AppliedAt)
	}
	return !attempt.CreatedAt.Before(died.Add(-*p.Window))
}

// NotBefore returns when the replacement of a task that died may run.
func NotBefore(p *swarm.RestartPolicy, now time.Time) time.Time { return now.Add(RestartDelay(p)) }

// Held reports whether a task waits for the end of a delay, and returns that end. One that is
// further off than the whole delay comes from a clock that has been set back, and does not count.
func Held(p *swarm.RestartPolicy, t *object.Task, now time.Time) (until time.Time, held bool) {
	until = time.Unix(0, t.NotBefore)
	return until, until.After(now) && until.Sub(now)-Skew <= RestartDelay(p)
}

// Release reports whether a task that is held at ready may run now. If not, next is the
// time to call again, zero if only a change of the store matters. before are the tasks
// that must have ended first, however long they take to stop. lost reports whether a node
// is down or was removed: its tasks are not waited for.
func Release(p *swarm.RestartPolicy, t *object.Task, before []*object.Task, lost func(node string) bool, now time.Time) (ok bool, next time.Time) {
	if from, held := Held(p, t, now); held {
		return false, from
	}
	for _, b := range before {
		if !object.Over(b) && !lost(b.NodeID) {
			return false, time.Time{}
		}
	}
	return true, time.Time{}
}
