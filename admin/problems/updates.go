package problems

import (
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
	"skep/store/object/ready"
)

// heldUpdate reports an update or rollback that is stuck, because new tasks still do not serve after startGrace.
func heldUpdate(f Facts, s swarm.Service, tasks []swarm.Task) []Problem {
	u := s.UpdateStatus
	if u == nil || u.State != swarm.UpdateStateUpdating && u.State != swarm.UpdateStateRollbackStarted {
		return nil
	}
	held := slices.DeleteFunc(slices.Clone(tasks), func(t swarm.Task) bool {
		startsWithError := onItsWay(t) && t.Status.State == swarm.TaskStateStarting && t.Status.Err != ""
		notServing := startsWithError || isSilent(t)
		return !notServing || f.Now.Sub(t.CreatedAt).Abs() < startGrace
	})
	if len(held) == 0 {
		return nil
	}
	why := reasons(held)
	if i := slices.IndexFunc(held, isSilent); i >= 0 {
		why = append(why, "running: "+held[i].Status.Err)
	}
	hint := "skep service logs " + s.Spec.Name + orRollBack(s)
	return []Problem{New(UpdateHeld, s.Spec.Name).WithSince(lackingSince(held)).WithDetails(why...).WithHint(hint)}
}

// isSilent reports whether a task runs, but has answered none of the requests that it was sent.
func isSilent(t swarm.Task) bool {
	return t.Status.State == swarm.TaskStateRunning && ready.Of(ready.Shown(t.Status)) == ready.NotServing
}

// orRollBack returns a comment for a hint that suggests a rollback, if the service is being updated, and else "".
func orRollBack(s swarm.Service) string {
	if u := s.UpdateStatus; u == nil || u.State != swarm.UpdateStateUpdating {
		return ""
	}
	return "  # if the new task is not just slow to start: skep service rollback " + s.Spec.Name
}

// failedRequests describes the tasks that are still running although they fail too many requests.
func failedRequests(tasks []swarm.Task) (details []string) {
	for _, t := range tasks {
		if t.Status.State == swarm.TaskStateRunning && object.ReasonOf(t.Status) == object.ReasonFailsRequests && len(details) < MaxReasons {
			details = append(details, fmt.Sprintf("task %.12s still gets requests: %s", t.ID, t.Status.Err))
		}
	}
	return details
}
