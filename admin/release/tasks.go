package release

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

func (t Task) runs() bool {
	return t.Status.State == swarm.TaskStateRunning && !t.isStopping()
}

// isStopping is not [object.Ended], because the API shows that a job's task is to complete.
func (t Task) isStopping() bool {
	return object.Rank(t.DesiredState) >= object.Rank(swarm.TaskStateShutdown)
}

func (t Task) died() bool {
	return t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
}

func (t Task) isNeverRestarted() bool {
	return t.Spec.RestartPolicy != nil && t.Spec.RestartPolicy.Condition == swarm.RestartPolicyConditionNone
}

func hasSuccessor(all []Task, t Task) bool {
	return slices.ContainsFunc(all, func(o Task) bool {
		sameSlot := o.Slot == t.Slot && (t.Slot > 0 || o.NodeID == t.NodeID || t.JobIteration != nil && o.NodeID == "")
		return sameSlot && o.CreatedAt.After(t.CreatedAt)
	})
}

// tally sorts the tasks of a service, each list with the newest first.
type tally struct {
	running, coming, completed []Task
	// crashed have ended badly during the release, and givenUp have done so and are not replaced.
	crashed, givenUp []Task
	// dropped were stopped during the release, and had another spec than the service has now.
	dropped []Task
}

// tallyOf sorts tasks. since is that of the release.
func tallyOf(s *swarm.Service, tasks []Task, since uint64) (t tally) {
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(task Task) bool {
		ofEarlierRun := s.JobStatus != nil && task.JobIteration != nil && *task.JobIteration != s.JobStatus.JobIteration
		return ofEarlierRun || task.DesiredState == swarm.TaskStateRemove && !task.died()
	})
	for _, task := range tasks {
		isNew := task.Version.Index > since
		switch {
		case task.died():
			if isNew {
				t.crashed = append(t.crashed, task)
			}
			if task.UpToDate && !hasSuccessor(tasks, task) {
				t.givenUp = append(t.givenUp, task)
			}
		case task.Status.State == swarm.TaskStateComplete && task.UpToDate:
			if task.JobIteration != nil || !hasSuccessor(tasks, task) {
				t.completed = append(t.completed, task)
			} else if isNew { // it is restarted, so it was meant to go on
				task.Status.Err = "its program ends with code 0"
				t.crashed = append(t.crashed, task)
			}
		case object.Ended(task.Status.State), task.isStopping():
			if isNew && !task.UpToDate {
				t.dropped = append(t.dropped, task)
			}
		case task.Status.State == swarm.TaskStateRunning:
			t.running = append(t.running, task)
		default:
			t.coming = append(t.coming, task)
		}
	}
	return t
}

// jobHasFailed reports whether the present run of a job has ended without success.
func (s State) jobHasFailed(job *swarm.Service) bool {
	t := tallyOf(job, s.tasksOf(job), 0)
	isOver := len(t.running)+len(t.coming) == 0
	return isOver && len(t.crashed) > 0 && uint64(len(t.completed)) < s.wantedTasks(job)
}

// wantedTasks returns how many tasks of a service are to run, or to complete.
func (s State) wantedTasks(service *swarm.Service) uint64 {
	switch m := normal(service.Spec).Mode; {
	case m.Replicated != nil:
		return *m.Replicated.Replicas
	case m.ReplicatedJob != nil:
		return *m.ReplicatedJob.TotalCompletions
	}
	return s.fitting(&service.Spec)
}

func withReason(tasks []Task, reasons ...object.Reason) []Task {
	return slices.DeleteFunc(slices.Clone(tasks), func(t Task) bool { return !slices.Contains(reasons, t.Reason) })
}
