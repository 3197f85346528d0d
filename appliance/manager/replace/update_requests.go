package replace

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/httpspec"
	"skep/store/object"
)

// A new task can run and still answer every request with an error. For a service with HTTP routes, package judge
// therefore compares the answers of new and old tasks, and writes a verdict into the new task's status: it serves
// requests, is in doubt, or fails them. This file makes a rolling update wait for that verdict, before it changes the
// next slot and before it stops the old task.

// verdictTime is the longest that the next slots wait for a verdict on a task's requests. Without
// that wait, a bad image could have replaced all tasks before its first answers are counted.
const verdictTime = 5 * time.Second

// Judged reports whether a service is in an update that is judged by its requests. A rollback is
// not: there is nothing better to go back to.
func Judged(svc *object.Service) bool {
	if u := svc.UpdateStatus; u == nil || u.State != swarm.UpdateStateUpdating {
		return false
	}
	return hasJudgedRoutes(svc)
}

func hasJudgedRoutes(svc *object.Service) bool {
	routes, _ := httpspec.Parse(svc.Spec.Labels) // wrong labels give no routes
	return JudgedByRoutes(routes)
}

// JudgedByRoutes reports whether the updates of a service with these routes are judged.
func JudgedByRoutes(routes []httpspec.Route) bool {
	return len(routes) > 0 && !slices.ContainsFunc(routes, func(r httpspec.Route) bool { return r.Unjudged })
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
func OnTrial(svc *object.Service, t *object.Task, now time.Time) (onTrial bool, until time.Time) {
	if rollingBack(svc.UpdateStatus) || !hasJudgedRoutes(svc) {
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
