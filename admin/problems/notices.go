package problems

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
)

// Everywhere returns the problems of [All], with this node's own ones worded as other managers show
// them. The result is therefore the same on every manager.
func Everywhere(f Facts) []Problem {
	self := swarm.Node{Description: swarm.NodeDescription{Hostname: f.Self.Name}}
	if i := slices.IndexFunc(f.Nodes, func(n swarm.Node) bool { return n.ID == f.Info.NodeID }); i >= 0 {
		self = f.Nodes[i]
	}
	return marked(f, append(Shared(f), Report{Problems: Shorten(Own(f))}.of(f, self)...))
}

// Unheard returns the names of the other nodes whose report is missing, old or incomplete. A problem
// that such a node has reported may last although it is not listed.
func Unheard(f Facts) map[string]bool {
	reports := map[string]Report{}
	for _, r := range f.Reports.Nodes {
		reports[r.NodeID] = r
	}
	names := map[string]bool{}
	for _, n := range f.Nodes {
		r, listed := reports[n.ID]
		missing := f.Reports.Unknown != "" || f.Reports.More > 0 && !listed
		partial := r.Outdated || len(r.Problems) >= maxReported
		if n.ID != f.Info.NodeID && (missing || partial || n.Status.State != swarm.NodeStateReady) {
			names[NodeName(n)] = true
		}
	}
	return names
}

// Reported reports whether a problem is one that a node has found of itself.
func Reported(what, node string) bool { return strings.HasPrefix(what, "node "+node+": ") }
