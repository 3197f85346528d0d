package replace

import (
	"iter"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/httpspec"
	"skep/store/object"
	"skep/store/object/ready"
)

// A new task can run and still answer every request with an error. For a service with HTTP routes, package judge
// therefore compares the answers of new and old tasks, and writes a verdict into the new task's status: it serves
// requests, is in doubt, or fails them. This file makes a rolling update wait for that verdict, before it changes the
// next slot and before it stops the old task.

// verdictTime is the longest that the next slots wait for a verdict on a task's requests. Without
// that wait, a bad image could have replaced all tasks before its first answers are counted.
const verdictTime = 5 * time.Second

// Judged reports whether a service is in an update that is judged by its requests. So is a rollback that somebody
// has asked for: the old version may no longer work, for example with the database's new password.
func Judged(svc *object.Service) bool {
	return UpdateActive(svc.UpdateStatus) && !undoesFailedUpdate(svc) && hasJudgedRoutes(svc)
}

// undoesFailedUpdate reports whether a service is in an automatic rollback, which has nothing better to return to.
func undoesFailedUpdate(svc *object.Service) bool {
	return rollingBack(svc.UpdateStatus) && svc.PreviousSpec == nil
}

func hasJudgedRoutes(svc *object.Service) bool {
	routes, _ := httpspec.Parse(svc.Spec.Labels) // wrong labels give no routes
	return JudgedByRoutes(routes)
}

// JudgedByRoutes reports whether the updates of a service with these routes are judged.
func JudgedByRoutes(routes []httpspec.Route) bool {
	return len(routes) > 0 && !slices.ContainsFunc(routes, func(r httpspec.Route) bool { return r.Unjudged })
}

// Predecessor returns the newest task of another revision in t's slot that runs, or has run and was shut down. It
// returns nil if tasks has none.
func Predecessor(tasks iter.Seq[*object.Task], t *object.Task) (newest *object.Task) {
	for o := range tasks {
		served := o.RunningSince != 0 && (o.Status.State == swarm.TaskStateRunning || o.Status.State == swarm.TaskStateShutdown)
		isEarlier := o.SpecVersion != t.SpecVersion && store.SlotOf(o) == store.SlotOf(t)
		if served && isEarlier && (newest == nil || o.RunningSince > newest.RunningSince) {
			newest = o
		}
	}
	return newest
}

// heldBack returns for how long an update waits for a new task that runs, but is not ready and has not failed either.
// It returns 0 if the update does not wait. hasReadyOld is as in [Slot].
func heldBack(svc *object.Service, t *object.Task, hasReadyOld bool) time.Duration {
	state := ready.Of(ready.Stored(t))
	switch {
	case t.Status.State != swarm.TaskStateRunning, state == ready.Ready, t.Reason == object.ReasonFailsRequests:
		return 0
	case t.Reason.LacksHealth():
		// Its health is only reported, and the check may be wrong, or need the other new tasks. So it counts only
		// against an old task that does better, in a service that has asked to go back if an update fails.
		goesBack := UpdateConfig(svc).FailureAction == swarm.UpdateFailureActionRollback && !rollingBack(svc.UpdateStatus)
		if hasReadyOld && goesBack {
			return ready.Limit(&svc.Spec)
		}
	case Judged(svc):
		return startTimeout(svc, t)
	}
	return 0
}

// pauseAfter returns how long the next slots wait after a task has begun to run.
func pauseAfter(t *object.Task, cfg swarm.UpdateConfig, judged bool) time.Duration {
	hasVerdict := t.Serving == object.ServesRequests || t.Reason == object.ReasonFailsRequests
	if judged && !hasVerdict && t.Status.State == swarm.TaskStateRunning {
		return max(cfg.Delay, min(cfg.Monitor, verdictTime))
	}
	return cfg.Delay
}

// OnTrial reports whether the old task of a slot has to keep running beside t, its running successor, so that their
// answers can be compared. until is when that ends without a verdict, or zero if it lasts until the verdict changes.
// hasReadyOld is as in [Slot].
func OnTrial(svc *object.Service, t *object.Task, hasReadyOld bool, now time.Time) (onTrial bool, until time.Time) {
	if UpdateActive(svc.UpdateStatus) && heldBack(svc, t, hasReadyOld) > 0 {
		return true, until
	}
	if undoesFailedUpdate(svc) || !hasJudgedRoutes(svc) {
		return false, until
	}
	if t.Reason.InDoubt() || t.Reason == object.ReasonFailsRequests {
		return true, until
	}
	end := time.Unix(0, t.RunningSince).Add(min(UpdateConfig(svc).Monitor, verdictTime))
	passed := t.Serving == object.ServesRequests
	clockWentBack := end.Sub(now) > verdictTime+Skew
	if passed || !end.After(now) || clockWentBack {
		return false, until
	}
	return true, end
}
