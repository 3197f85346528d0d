package judge

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
)

// stackQuiet returns for how long the other services of svc's stack have been running undisturbed, or forever if
// there are none. A web service answers with errors while its database or its API is replaced, and such errors must
// not fail its own update. Scheduled jobs do not count.
func stackQuiet(s *store.Snapshot, svc *object.Service, now time.Time) time.Duration {
	quiet, stack := forever, svc.Spec.Labels[api.StackLabel]
	if stack == "" {
		return quiet
	}
	for other := range s.Services.All() {
		if other.ID != svc.ID && other.Cron == nil && other.Spec.Labels[api.StackLabel] == stack {
			quiet = min(quiet, serviceQuiet(s, other, now))
		}
	}
	return quiet
}

// serviceQuiet returns for how long a service has been undisturbed: 0 while it is unavailable or being updated, and
// otherwise the time since its last task started.
func serviceQuiet(s *store.Snapshot, svc *object.Service, now time.Time) time.Duration {
	quiet := forever
	var shouldRun, serves, inDoubt bool
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		if t.RunningSince != 0 {
			quiet = min(quiet, now.Sub(time.Unix(0, t.RunningSince)).Abs())
		}
		if object.Rank(t.DesiredState) >= object.Rank(swarm.TaskStateShutdown) || object.Ended(t.Status.State) {
			continue
		}
		shouldRun = true
		inDoubt = inDoubt || t.Reason.InDoubt()
		serves = serves || t.Status.State == swarm.TaskStateRunning && !t.Reason.LacksHealth()
	}
	// Two services whose updates both wait for a verdict must not wait for each other.
	updating := replace.UpdateActive(svc.UpdateStatus) && !inDoubt
	// Other services can rely on a job, such as a migration, only once it has ended.
	unavailable := shouldRun && (!serves || object.IsJob(svc.Spec.Mode))
	if updating || unavailable {
		return 0
	}
	return quiet
}
