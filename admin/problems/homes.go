package problems

import "skep/store/object"

// fillingHomes finds the nodes that will soon record no further volumes of removed services. A stack for each branch
// leaves that many behind. With one node, a service finds its volume without the record.
func fillingHomes(f Facts) (all []Problem) {
	for _, n := range f.Nodes {
		if used := len(n.Spec.Labels); len(f.Nodes) > 1 && used >= object.MaxHomeLabels*9/10 {
			all = append(all, New(HomesFilling, NodeName(n), used, object.MaxHomeLabels).OnNode(NodeName(n)).
				WithDetails("a service that you then remove and create again may start on another node, with an empty volume",
					"each skep.home.* label is removed when the volumes or directories that it names are removed").
				WithHint("on "+NodeName(n)+": skep volume ls --filter dangling=true  # remove those that you no longer need with 'skep volume rm'"))
		}
	}
	return all
}
