package stackstate

import (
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
	decided := api.DecisionsOf(StackSpecs(s, stack))
	if ok { // the stack was removed, and has left data on nodes
		decided.Mounts = object.Copy(stored.Mounts)
	}
	return decided
}
