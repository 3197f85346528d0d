package problems

import "fmt"

// unmoved finds containers of the pool whose rescheduling has failed.
func unmoved(f Facts) (all []Problem) {
	for _, c := range f.Unmoved {
		all = append(all, Problem{
			What: fmt.Sprintf("container %s of the pool cannot be rescheduled", c.Name),
			Details: []string{
				c.Error,
				"the leader keeps trying; to give the container up: docker config rm " + quoted(c.ConfigName()),
			},
			Hint: "docker config inspect --pretty " + quoted(c.ConfigName()),
		})
	}
	return all
}
