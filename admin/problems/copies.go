package problems

import (
	"fmt"

	"skep/store/object"
)

// copies finds machines that have the identity of another node.
func copies(f Facts) (all []Problem) {
	for _, n := range f.Nodes {
		if at := object.RefusedCopy(n.Status); at != "" {
			all = append(all, New(NodeCopied, NodeName(n), at, n.Status.Addr).WithPart(at).
				WithHint(fmt.Sprintf("on %s: skep swarm leave  # then join again; the clone of a manager needs --force", at)))
		}
	}
	return all
}
