package swarmcheck

import (
	"skep/admin/api"
	"skep/admin/problems"
	"skep/store"
)

// unmoved finds containers of the pool whose rescheduling has failed.
func unmoved(s *store.Snapshot) (all []problems.Problem) {
	for c := range s.PoolContainers.All() {
		if c.Error == "" {
			continue
		}
		all = append(all, problems.New(problems.ContainerUnmoved, c.Name).
			WithDetails(
				c.Error,
				"the leader keeps trying; to abandon the container: skep config rm "+api.ShellWord(c.ConfigName()),
			).
			WithHint("skep config inspect --pretty "+api.ShellWord(c.ConfigName())))
	}
	return all
}
