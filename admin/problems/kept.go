package problems

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// earlierState finds Raft data that the node has set aside.
func earlierState(f Facts) (all []Problem) {
	for _, dir := range f.Machine.Earlier {
		all = append(all, New(RaftSetAside, dir).
			WithHint("ls -ld "+quoted(dir)+"  # it may be the only copy of a swarm's state: move it out of the data directory"))
	}
	return all
}

// belowLevel finds managers whose version cannot read the swarm's state.
func belowLevel(f Facts) (all []Problem) {
	for _, n := range f.Nodes {
		if has := object.FormatOf(&n.Description); n.Spec.Role == swarm.NodeRoleManager && has < f.Level {
			all = append(all, New(NodeBelowLevel, name(n), has, f.Level).
				OnNode(name(n)).
				WithHint("skep node demote "+nodeArgument(f, n)+"  # or update Skep on it"))
		}
	}
	return all
}
