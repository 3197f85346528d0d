package object

import (
	"strconv"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// The tasks of a job are stored like those of other services: slots begin at 1,
// and a task that is to run has the desired state running. Users see them as in
// Docker: slots begin at 0, and that desired state is complete.

// CronStatus is the state of a job that runs on a schedule. Times are Unix nanoseconds.
type CronStatus struct {
	// Handled is the time up to which every due time has been run, skipped or missed.
	Handled int64
	// Started is when the last run began; 0 if there was none.
	Started int64
	// Ended is when it ended, and 0 until then. Succeeded is the end of the last run that succeeded.
	Ended, Succeeded int64
	// Why says how the schedule was not kept, and Skipped at which due time. A run resets both.
	Skipped int64
	Why     string
}

// Failed reports whether the last run has ended without success.
func (c *CronStatus) Failed() bool { return c.Ended != 0 && c.Ended != c.Succeeded }

// IsJob reports whether the tasks of a service run until they complete.
func IsJob(m swarm.ServiceMode) bool { return m.ReplicatedJob != nil || m.GlobalJob != nil }

// IsGlobal reports whether a service has a slot for each node.
func IsGlobal(m swarm.ServiceMode) bool { return m.Global != nil || m.GlobalJob != nil }

// Completed reports whether a task is a job's and has succeeded. It is the only
// record that its slot must not run again.
func (t *Task) Completed() bool {
	return t.JobIteration != nil && t.Status.State == swarm.TaskStateComplete
}

// Superseded reports whether a task belongs to an earlier run of its job s.
func (t *Task) Superseded(s *Service) bool {
	return s.JobStatus != nil && (t.JobIteration == nil || *t.JobIteration != s.JobStatus.JobIteration)
}

// ShownSlot returns the number of a task's slot as users see it.
func (t *Task) ShownSlot() int {
	if t.JobIteration != nil && t.Slot > 0 {
		return t.Slot - 1
	}
	return max(0, t.Slot)
}

// SlotName returns the slot's part of a task's name: its number, or the node's ID
// in a global service.
func (t *Task) SlotName() string {
	if t.IsPreDeploy() {
		return "pre-deploy"
	}
	if t.Slot == 0 {
		return t.NodeID
	}
	return strconv.Itoa(t.ShownSlot())
}

// ShownDesiredState returns a task's desired state as users see it.
func (t *Task) ShownDesiredState() swarm.TaskState {
	if (t.JobIteration != nil || t.IsPreDeploy()) && t.DesiredState == swarm.TaskStateRunning {
		return swarm.TaskStateComplete
	}
	return t.DesiredState
}

// RunSkipped reports whether a job has got its spec from a release that does not run it, such as a rollback,
// or from the removal of its schedule. It gets no tasks until its next update, and counts as completed.
// Nothing else completes a rollback of a job, or an update of one without a schedule.
func RunSkipped(s *swarm.Service) bool {
	if s.JobStatus == nil || s.UpdateStatus == nil {
		return false
	}
	_, scheduled := s.Spec.Labels[labelspec.Cron]
	lostSchedule := !scheduled && s.UpdateStatus.State == swarm.UpdateStateCompleted
	return lostSchedule || s.UpdateStatus.State == swarm.UpdateStateRollbackCompleted
}
