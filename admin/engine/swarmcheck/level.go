package swarmcheck

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store"
	"skep/store/object"
)

// belowLevel finds managers whose version cannot read the swarm's state.
func belowLevel(f problems.Facts, s *store.Snapshot) (all []problems.Problem) {
	level := s.Cluster().Level()
	for _, n := range f.Nodes {
		if has := object.FormatOf(&n.Description); n.Spec.Role == swarm.NodeRoleManager && has < level {
			all = append(all, problems.New(problems.NodeBelowLevel, problems.NodeName(n), has, level).
				OnNode(problems.NodeName(n)).
				WithHint("skep node demote "+problems.NodeArgument(f, n)+"  # or update Skep on it"))
		}
	}
	return all
}
