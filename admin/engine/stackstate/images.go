package stackstate

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/release"
	"skep/store"
	"skep/store/object"
)

// NeededSpecs returns the specs that the stacks' services are about to get, and those that one rollback brings back.
// The swarm has to keep their images.
func NeededSpecs(s *store.Snapshot) (specs []*swarm.ServiceSpec) {
	stacks := map[string]bool{}
	for r := range s.Releases.All() {
		stacks[r.Stack] = true
	}
	for stack := range stacks {
		now := Stack(s, stack)
		for _, r := range []*object.Release{s.LastRelease(stack), release.Previous(now.History, now)} {
			if r != nil {
				specs = append(specs, release.Whole(r, now.History).Specs()...)
			}
		}
	}
	return specs
}
