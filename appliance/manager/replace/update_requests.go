package replace

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/httpspec"
	"skep/store/object"
)

// verdictTime is the longest that the next slots wait for a verdict on a task's requests. Without
// that wait, a bad image could have replaced all tasks before its first answers are counted.
const verdictTime = 5 * time.Second

// Judged reports whether a service is in an update that is judged by its requests. A rollback is
// not: there is nothing better to go back to.
func Judged(svc *object.Service) bool {
	if u := svc.UpdateStatus; u == nil || u.State != swarm.UpdateStateUpdating {
		return false
	}
	routes, _ := httpspec.Parse(svc.Spec.Labels) // wrong labels give no routes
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
