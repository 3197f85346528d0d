package store

import (
	"bytes"
	"iter"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

// BeyondMesh reports whether a node is a worker for which the routing mesh has no slot left.
// It takes no part in what needs a list of all nodes on each: the mesh and gossip.
func (s *Snapshot) BeyondMesh(id string) bool {
	if s.Nodes.Len() <= labelspec.LastSlot {
		return false // a new node is about to get its slot
	}
	n, ok := s.Nodes.Get(id)
	return ok && n.Slot == 0 && n.Spec.Role == swarm.NodeRoleWorker
}

// Managers returns the nodes that are managers, are to be, or still have a manager's status
// or Raft ID; ordered by ID.
func (s *Snapshot) Managers() iter.Seq[*object.Node] {
	return s.Nodes.By(byRole, string(swarm.NodeRoleManager))
}

const byRole Index = "role"

func nodesByRole() order[*object.Node] {
	return byDerived(byRole, func(n *object.Node) string {
		if n.ManagerStatus != nil || n.RaftID != "" {
			return string(swarm.NodeRoleManager)
		}
		return string(n.Spec.Role)
	}, func(n *object.Node, key string) { n.Spec.Role = swarm.NodeRole(key) })
}

func nodesByKey() order[*object.Node] {
	return order[*object.Node]{
		by:     ByKey,
		group:  func(a, b *object.Node) int { return bytes.Compare(a.KeyHash, b.KeyHash) },
		search: func(n *object.Node, key string) { n.KeyHash = []byte(key) },
		key:    func(n *object.Node) string { return string(n.KeyHash) },
	}
}

const byNodeState Index = "state"

func nodesByState() order[*object.Node] {
	return by(byNodeState, func(n *object.Node) *string { return (*string)(&n.Status.State) })
}

// CutOff returns the tasks that were running on nodes that are down, and are not told to stop. They are kept in case
// their node has only lost its line. Nobody reaches them.
func (s *Snapshot) CutOff() (all []*object.Task) {
	for n := range s.Nodes.By(byNodeState, string(swarm.NodeStateDown)) {
		for t := range s.Tasks.By(ByNode, n.ID) {
			if t.Status.State == swarm.TaskStateRunning && t.DesiredState == swarm.TaskStateRunning {
				all = append(all, t)
			}
		}
	}
	return all
}

// CountCutOff returns how many replicas of a service are among [Snapshot.CutOff].
func (s *Snapshot) CountCutOff(service string) (count int) {
	for _, t := range s.CutOff() {
		if t.ServiceID == service && !t.IsPreDeploy() {
			count++
		}
	}
	return count
}
