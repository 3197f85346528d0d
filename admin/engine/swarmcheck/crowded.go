package swarmcheck

import (
	"skep/admin/api"
	"skep/admin/problems"
)

// Crowded reports the services whose replicas would all be lost with one node, given that node's name by service ID.
func Crowded(f problems.Facts, nodes map[string]string) (all []problems.Problem) {
	for _, s := range f.Services {
		if node, is := nodes[s.ID]; is && !f.Stale {
			all = append(all, problems.New(problems.ReplicasOnOneNode, s.Spec.Name, node).
				WithDetails("another node could run some of the replicas; to see the risk: skep status --if-lost "+api.ShellWord(node)).
				WithHint("skep service rebalance "+api.ShellWord(s.Spec.Name)))
		}
	}
	return all
}
