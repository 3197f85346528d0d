package replace

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/rollout"
)

const (
	defaultMonitor = 5 * time.Second
	// stuck is how long a task may stay in one state before it runs until it counts as
	// failed; its health check adds to that. A task that waits for a node never counts
	// as failed: its status gives the reason, which may be intended.
	stuck = time.Hour

	msgUpdating   = "update in progress"
	msgCompleted  = "update completed"
	msgRolledBack = "rollback completed"
	msgPaused     = "update paused due to failure or early termination of task %s"
	msgRollPaused = "rollback paused due to failure or early termination of task %s"
	msgRollback   = "update rolled back due to failure or early termination of task %s"
)

// Slot is one slot of a service as an update sees it.
type Slot struct {
	// Dirty: no task of the slot that is to run has the new revision.
	Dirty bool
	// Live: a task of the slot is running.
	Live bool
	// Failing: a task of the slot runs, and has failed its requests.
	Failing bool
	// Shaky: the task that runs is unhealthy, serves no port, or has only just been restarted.
	Shaky bool
	// Missed: the service's other replicas depend on this one, and it does not work. See [KeepsReplicasUp].
	Missed bool
	// HasReadyOld: a task of an earlier revision is ready, and is not being stopped.
	HasReadyOld bool
	// New are the slot's tasks of the new revision, ended ones included, the oldest first.
	New []*object.Task
}

// Turn orders the dirty slots, from 1. A task that fails its requests does harm while it stays, and a
// slot without a running task loses nothing.
func (s Slot) Turn() int64 {
	switch {
	case s.Failing:
		return 1
	case !s.Live:
		return 2
	case s.Missed:
		return 3
	case s.Shaky:
		return 4
	default:
		return 5
	}
}

// broken reports whether to replace the slot's tasks takes nothing that works.
func (s Slot) broken() bool { return s.Failing || !s.Live }

// Decision is the next step of an update.
type Decision struct {
	// Replace holds the indexes of the slots to change now.
	Replace []int
	// Status is the service's new update status; nil leaves it as it is.
	Status *swarm.UpdateStatus
	// Rollback, if not empty, is the reason why the service is rolled back to its previous
	// spec. The other fields are then unused.
	Rollback string
	// Next is when to decide again even if nothing changes; zero is never.
	Next time.Time
}

// UpdateConfig returns the update configuration that applies now, or that of the rollback, with
// defaults filled in.
func UpdateConfig(svc *object.Service) swarm.UpdateConfig {
	c, defaultAction := svc.Spec.UpdateConfig, object.FailureAction(&svc.Spec)
	if rollingBack(svc.UpdateStatus) {
		c, defaultAction = svc.Spec.RollbackConfig, swarm.UpdateFailureActionPause
	}
	if c == nil {
		c = &swarm.UpdateConfig{Parallelism: 1}
	}
	out := *c
	if out.Monitor == 0 {
		out.Monitor = defaultMonitor
	}
	if out.Delay >= out.Monitor {
		out.Monitor = out.Delay + time.Second
	}
	if out.Order == "" {
		out.Order = swarm.UpdateOrderStopFirst
	}
	out.FailureAction = cmp.Or(out.FailureAction, defaultAction)
	return out
}

// StartsFirst reports whether a slot's new task starts while its old one still runs.
func StartsFirst(s *store.Snapshot, svc *object.Service) bool {
	return UpdateConfig(svc).Order == swarm.UpdateOrderStartFirst && homes.StopsFirst(s, svc) == ""
}

// KeepsReplicasUp reports whether an update replaces a working task only while all other replicas work. That is so
// for a replicated store, unless its updates are to continue whatever fails.
func KeepsReplicasUp(svc *object.Service) bool {
	return object.HasReplicaVolumes(&svc.Spec) && UpdateConfig(svc).FailureAction != swarm.UpdateFailureActionContinue
}

func rollingBack(s *swarm.UpdateStatus) bool {
	return s != nil && (s.State == swarm.UpdateStateRollbackStarted || s.State == swarm.UpdateStateRollbackPaused)
}

// UpdateActive reports whether an update or a rollback is in progress.
func UpdateActive(s *swarm.UpdateStatus) bool {
	return s != nil && (s.State == swarm.UpdateStateUpdating || s.State == swarm.UpdateStateRollbackStarted)
}

// PlanUpdate decides on the next step of a service's update. others sums up the slots that are left
// out. The first [Counts.Room] dirty slots must not be among them, and a message names the
// right task only if there are none.
func PlanUpdate(svc *object.Service, slots []Slot, others Counts, now time.Time) Decision {
	var dirty []int
	for i, s := range slots {
		if s.Dirty {
			dirty = append(dirty, i)
		}
	}
	slices.SortStableFunc(dirty, func(a, b int) int { return cmp.Compare(slots[a].Turn(), slots[b].Turn()) })
	status := svc.UpdateStatus
	if rollout.Paused(status) || (!UpdateActive(status) && len(dirty)+others.dirty == 0) {
		return Decision{}
	}
	var d Decision
	if !UpdateActive(status) || status.StartedAt == nil || status.StartedAt.After(now) {
		// A start in the future comes from the clock of another leader. New tasks would
		// seem older than the update, and all slots would change at once.
		s := swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: &now, Message: msgUpdating}
		if UpdateActive(status) {
			s.State, s.Message = status.State, status.Message
		}
		status, d.Status = &s, &s
	}
	cfg := UpdateConfig(svc)
	p := progressOf(svc, slots, *status.StartedAt, now)
	p.Add(others, 1)
	if p.dirty > 0 && p.broken == 0 {
		p.failures += p.failedAgain // the next step would take a task that works
	}
	if p.failures > 0 && cfg.FailureAction != swarm.UpdateFailureActionContinue &&
		float32(p.failures)/float32(max(1, p.changed+p.dirty)) > cfg.MaxFailureRatio {
		if cfg.FailureAction == swarm.UpdateFailureActionRollback && svc.PreviousSpec != nil && !rollingBack(status) {
			return Decision{Rollback: fmt.Sprintf(msgRollback, p.failed)}
		}
		d.Status = pause(*status, p.failed)
		return d
	}
	d.Next = p.next
	switch {
	case p.dirty+p.busy > 0:
		if p.unproven > 0 {
			dirty = slices.DeleteFunc(dirty, func(i int) bool { return !slots[i].broken() })
		}
		if p.missed > 0 {
			dirty = slices.DeleteFunc(dirty, func(i int) bool { return !slots[i].Missed })
		}
		d.Replace = dirty[:min(len(dirty), p.Room(svc))]
	case p.monitored > 0:
		d.Next = p.monitoredUntil
	default:
		d.Status = complete(*status, now)
	}
	return d
}

func pause(s swarm.UpdateStatus, task string) *swarm.UpdateStatus {
	if s.State == swarm.UpdateStateRollbackStarted {
		s.State, s.Message = swarm.UpdateStateRollbackPaused, fmt.Sprintf(msgRollPaused, task)
		return &s
	}
	s.State, s.Message = swarm.UpdateStatePaused, fmt.Sprintf(msgPaused, task)
	return &s
}

func complete(s swarm.UpdateStatus, now time.Time) *swarm.UpdateStatus {
	s.CompletedAt = &now
	if s.State == swarm.UpdateStateRollbackStarted {
		s.State, s.Message = swarm.UpdateStateRollbackCompleted, msgRolledBack
		return &s
	}
	s.State, s.Message = swarm.UpdateStateCompleted, msgCompleted
	return &s
}
