package release

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
	"skep/store/object/ready"
)

// The swarm keeps the finished tasks of a service as well as the live ones. This file sorts them into the groups from
// which a service's status is derived, and separates the crashes during the release from older ones.

func (t Task) runs() bool {
	return t.Status.State == swarm.TaskStateRunning && !t.isStopping()
}

// isStopping reports whether the swarm wants the task to stop. It cannot use [object.Ended] on the desired state,
// because the API shows "complete" there for every task of a job.
func (t Task) isStopping() bool {
	return object.Rank(t.DesiredState) >= object.Rank(swarm.TaskStateShutdown)
}

func (t Task) died() bool {
	return t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
}

// hasExited reports whether a failed task failed because its own process exited, and not because of its node.
func (t Task) hasExited() bool {
	hasOwnReason := t.Reason == object.ReasonNone || t.Reason == object.ReasonOther
	return t.Status.State != swarm.TaskStateRejected && hasOwnReason
}

// wasKilled reports whether the task's process exited with the code for SIGKILL or SIGTERM.
func (t Task) wasKilled() bool {
	c := t.Status.ContainerStatus
	return c != nil && (c.ExitCode == 128+9 || c.ExitCode == 128+15)
}

// lifetime returns how long a task has run until a time. For one that has ended, that includes its start.
func (t Task) lifetime(at time.Time) time.Duration {
	if t.runs() {
		return at.Sub(t.Status.Timestamp)
	}
	return t.Status.Timestamp.Sub(t.CreatedAt)
}

func (t Task) evidence() ready.Evidence {
	return ready.Evidence{State: t.Status.State, Reason: t.Reason, Serving: t.Serving, Response: t.Served.Response}
}

// servesNothing reports whether the task runs without serving anything.
func (t Task) servesNothing() bool { return t.runs() && t.evidence().ServesNothing() }

// byReadiness groups tasks by their [ready.State]. mustListen is the field MustAnswer of [ready.Evidence].
func byReadiness(tasks []Task, mustListen bool) map[ready.State][]Task {
	groups := map[ready.State][]Task{}
	for _, t := range tasks {
		e := t.evidence()
		e.MustAnswer = mustListen
		state := ready.Of(e)
		groups[state] = append(groups[state], t)
	}
	return groups
}

// isInterrupted reports whether the swarm has stopped the present run of a job, because its node is down or drained.
func (t Task) isInterrupted() bool {
	ofPresentRun := t.JobIteration != nil && t.UpToDate
	return ofPresentRun && t.isStopping() && t.Reason != object.ReasonDisplaced // a volume's move starts it again
}

func (t Task) isNeverRestarted() bool {
	return t.Spec.RestartPolicy != nil && t.Spec.RestartPolicy.Condition == swarm.RestartPolicyConditionNone
}

// hasSuccessor reports whether the swarm has created a replacement for t.
func hasSuccessor(all []Task, t Task) bool {
	return slices.ContainsFunc(all, func(other Task) bool {
		// Tasks without a slot number are told apart by their node. A job's new task may have no node yet.
		sameNode := other.NodeID == t.NodeID || t.JobIteration != nil && other.NodeID == ""
		sameSlot := other.Slot == t.Slot && (t.Slot > 0 || sameNode)
		return sameSlot && other.CreatedAt.After(t.CreatedAt)
	})
}

// taskGroups has the tasks of a service, grouped by what has happened to them. Each list has the newest first.
type taskGroups struct {
	// pending have not started yet. completed have the present spec, have exited with code 0, and are not restarted.
	running, pending, completed []Task
	// crashed have died during the release. unreplaced have the present spec, have died at any time, and have no
	// replacement. A task can be in both lists.
	crashed, unreplaced []Task
	// stopped were stopped during the release, and had another spec than the service has now.
	stopped []Task
	// hasWorked is set if a task with the present spec has ended by design, and was restarted.
	hasWorked bool
}

// groupTasks sorts the tasks of a service. since is [object.Release.Since]: a task with a higher version has changed
// during the release. With 0, all tasks count as changed.
func groupTasks(s *swarm.Service, tasks []Task, since uint64) (t taskGroups) {
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(task Task) bool {
		ofEarlierRun := s.JobStatus != nil && task.JobIteration != nil && *task.JobIteration != s.JobStatus.JobIteration
		isBeingRemoved := task.DesiredState == swarm.TaskStateRemove && !task.died()
		return ofEarlierRun || isBeingRemoved
	})
	for _, task := range tasks {
		isNew := task.Version.Index > since
		switch {
		case task.died():
			if isNew {
				t.crashed = append(t.crashed, task)
			}
			if task.UpToDate && !hasSuccessor(tasks, task) {
				t.unreplaced = append(t.unreplaced, task)
			}
		case task.Status.State == swarm.TaskStateComplete && task.UpToDate:
			if task.JobIteration != nil || !hasSuccessor(tasks, task) {
				t.completed = append(t.completed, task)
			} else if !task.RunningSince.IsZero() && ready.EndsByDesign(&s.Spec, task.Status.State, task.Status.Timestamp.Sub(task.RunningSince)) {
				t.hasWorked = true
			} else if isNew { // the swarm has restarted it, so it was meant to keep running
				task.Status.Err = "its process exits with code 0"
				t.crashed = append(t.crashed, task)
			}
		case task.isInterrupted() && !hasSuccessor(tasks, task):
			task.Reason = object.ReasonLost
			t.unreplaced = append(t.unreplaced, task)
		case object.Ended(task.Status.State), task.isStopping():
			if isNew && !task.UpToDate {
				t.stopped = append(t.stopped, task)
			}
		case task.Status.State == swarm.TaskStateRunning:
			t.running = append(t.running, task)
		default:
			t.pending = append(t.pending, task)
		}
	}
	return t
}

// jobHasFailed reports whether the present run of a job has ended without success.
func (s State) jobHasFailed(job *swarm.Service) bool {
	t := groupTasks(job, s.tasksOf(job), 0)
	isOver := len(t.running)+len(t.pending) == 0
	endedWithFailures := isOver && len(t.crashed)+len(t.unreplaced) > 0
	return endedWithFailures && uint64(len(t.completed)) < s.wantedTasks(job)
}

// wantedTasks returns how many tasks of a service are to run, or to complete.
func (s State) wantedTasks(service *swarm.Service) uint64 {
	switch m := normalized(swarm.ServiceSpec{Mode: service.Spec.Mode}).Mode; { // to copy the whole spec would take most of a look
	case m.Replicated != nil:
		return *m.Replicated.Replicas
	case m.ReplicatedJob != nil:
		return *m.ReplicatedJob.TotalCompletions
	}
	return s.countEligibleNodes(&service.Spec)
}

func withReason(tasks []Task, reasons ...object.Reason) []Task {
	return slices.DeleteFunc(slices.Clone(tasks), func(t Task) bool { return !slices.Contains(reasons, t.Reason) })
}
