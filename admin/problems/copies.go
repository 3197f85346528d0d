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
				Hint: fmt.Sprintf("on %s: docker swarm leave  # and join again; the copy of a manager needs --force", at),
			})
		}
	}
	return all
}
