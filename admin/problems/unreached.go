package problems

import (
	"maps"
	"slices"
	"strings"
)

// unreached finds nodes that are up while their tasks do not answer this one. Networks on which
// the same nodes are silent make one problem.
func unreached(f Facts) (all []Problem) {
	networks := map[string][]string{} // by the list of silent nodes
	for _, network := range slices.Sorted(maps.Keys(f.Machine.Unreached)) {
		var nodes []string
		for _, addr := range f.Machine.Unreached[network] {
			nodes = append(nodes, addr.String())
		}
		list := strings.Join(nodes, ", ")
		networks[list] = append(networks[list], network)
	}
	for _, nodes := range slices.Sorted(maps.Keys(networks)) {
		all = append(all, New(TasksUnreached, "", nodes, strings.Join(networks[nodes], ", ")).WithPart(nodes).
			WithHint("skep network check "+quoted(networks[nodes][0])+
				"  # check that firewalls allow the data port, UDP 4789 by default, and ESP for encrypted networks"))
	}
	return all
}
