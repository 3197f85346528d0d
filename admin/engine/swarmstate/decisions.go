package swarmstate

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store"
	"skep/store/object"
)

// Decisions returns a copy of what the deploys of a stack have settled. A stack that has stored nothing gets its
// decisions from what runs.
func Decisions(s *store.Snapshot, stack string) object.Decisions {
	if stored, ok := s.StackDecisions.Get(stack); ok {
		return object.Copy(stored.Decisions)
	}
	running := map[string]swarm.ServiceSpec{}
	for o := range s.Services.All() {
		if !o.PendingDelete && o.Spec.Labels[api.StackLabel] == stack {
			running[o.Spec.Name] = o.Spec
		}
	}
	return api.DecisionsOf(running)
}
