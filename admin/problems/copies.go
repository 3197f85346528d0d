package problems

import (
	"fmt"

	"skep/store/object"
)

// copies finds machines that have the identity of another node.
func copies(f Facts) (all []Problem) {
	for _, n := range f.Nodes {
		if _, at := object.SplitNodeMessage(n.Status.Message); at != "" {
			all = append(all, Problem{
				What: fmt.Sprintf("the machine at %s is a copy of node %s (%s), and is kept out of the swarm", at, name(n), n.Status.Addr),
				Hint: fmt.Sprintf(`on the machine at %s, run "docker swarm leave --force" and join again`, at),
			})
		}
	}
	return all
}
