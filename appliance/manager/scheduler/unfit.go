package scheduler

import (
	"fmt"
	"slices"

	"skep/store"
	"skep/store/object"
)

// Unfit returns why the scheduler would not assign successors of all these tasks to a node, or "" if it would. The
// loop for volumes asks this before it moves a volume or counts on a failover, because the tasks must follow their
// data. The node's present state and availability are ignored.
//
// ahead are tasks that get to the node first. They use its resources, but are not checked themselves.
func Unfit(s *store.Snapshot, node *object.Node, ahead, tasks []*object.Task) string {
	// Simulate the placement in a mirror, the scheduler's summary of the store, that has only this node and its tasks.
	m := &mirror{snap: s, nodes: map[string]*candidateNode{}, services: map[string]*service{}}
	m.addNode(node, 0)
	n := m.nodes[node.ID]
	for t := range s.Tasks.By(store.ByNode, node.ID) {
		if wanted(t) {
			m.account(t, 1)
		}
	}
	for i, t := range slices.Concat(ahead, tasks) {
		svc, ok := s.Services.Get(t.ServiceID)
		if !ok {
			continue
		}
		d := m.demand(group{svc.ID, svc.SpecVersion.Index})
		isAhead := i < len(ahead)
		if f := d.checkAvailable(n); f != fit && !isAhead {
			return fmt.Sprintf("service %s cannot run there (%s)", svc.Spec.Name, f.explain(1))
		}
		n.use(d, 1)
		n.count(d, 1)
	}
	return ""
}

// Suits returns a function that reports whether a node could run a task of a revision now, if it had no other tasks.
func Suits(rev *object.Revision) func(*object.Node) bool {
	d := newDemand(rev)
	return func(n *object.Node) bool {
		return d.check(&candidateNode{node: n, format: object.FormatOf(&n.Description), free: Have(&n.Description.Resources)}) == fit
	}
}
