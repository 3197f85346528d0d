package judge

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
)

// stackQuiet returns for how long the other services of svc's stack have been running undisturbed. A
// site fails while its database or its API is replaced, and that says nothing about its own revision.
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

// serviceQuiet returns 0 for a service that is away or being updated, and else the age of its youngest task.
func serviceQuiet(s *store.Snapshot, svc *object.Service, now time.Time) time.Duration {
	quiet := forever
	var wanted, serves, inDoubt bool
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		if t.RunningSince != 0 {
			quiet = min(quiet, now.Sub(time.Unix(0, t.RunningSince)).Abs())
		}
		if object.Rank(t.DesiredState) >= object.Rank(swarm.TaskStateShutdown) || object.Ended(t.Status.State) {
			continue
		}
		wanted = true
		inDoubt = inDoubt || t.Reason.InDoubt()
		serves = serves || t.Status.State == swarm.TaskStateRunning && !t.Reason.LacksHealth()
	}
	// Two services whose updates both wait for a verdict must not wait for each other.
	updating := replace.UpdateActive(svc.UpdateStatus) && !inDoubt
	// A job, such as a migration, is there for the others when it has ended.
	away := wanted && (!serves || object.IsJob(svc.Spec.Mode))
	if updating || away {
		return 0
	}
	return quiet
}
