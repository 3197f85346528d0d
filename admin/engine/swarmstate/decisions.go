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
	stored, ok := s.StackDecisions.Get(stack)
	if ok && stored.ReadAs != "" {
		return object.Copy(stored.Decisions)
	}
	running := map[string]swarm.ServiceSpec{}
	for o := range s.Services.All() {
		if !o.PendingDelete && o.Spec.Labels[api.StackLabel] == stack {
			running[o.Spec.Name] = o.Spec
		}
	}
	decided := api.DecisionsOf(running)
	if ok { // the stack was removed, and has left data on nodes
		decided.Mounts = object.Copy(stored.Mounts)
	}
	return decided
}
