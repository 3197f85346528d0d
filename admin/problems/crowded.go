package problems

// crowded finds the services whose replicas would all be lost with one node.
func crowded(f Facts) (all []Problem) {
	for _, s := range f.Services {
		if node, is := f.Crowded[s.ID]; is && !f.Stale {
			all = append(all, New(ReplicasOnOneNode, s.Spec.Name, node).
				WithDetails("another node could run some of the replicas; to see the risk: skep status --if-lost "+quoted(node)).
				WithHint("skep service rebalance "+quoted(s.Spec.Name)))
		}
	}
	return all
}
