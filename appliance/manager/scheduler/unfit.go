package scheduler

import (
	"fmt"
	"slices"

	"skep/store"
	"skep/store/object"
)

// Unfit returns why the scheduler would not assign successors of all these tasks to a node, whatever
// its state and availability are now. It is empty if it would. ahead are tasks that get there first.
func Unfit(s *store.Snapshot, node *object.Node, ahead, tasks []*object.Task) string {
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
		if f := d.checkAvailable(n); f != fit && i >= len(ahead) {
			return fmt.Sprintf("service %s cannot run there (%s)", svc.Spec.Name, f.explain(1))
		}
		n.use(d, 1)
		n.count(d, 1)
	}
	return ""
}
