package store

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/base"
)

// BeyondMesh reports whether a node is a worker for which the routing mesh has no slot left.
// It takes no part in what needs a list of all nodes on each: the mesh and gossip.
func (s *Snapshot) BeyondMesh(id string) bool {
	if s.Nodes.Len() <= base.LastSlot {
		return false // a new node is about to get its slot
	}
	n, ok := s.Nodes.Get(id)
	return ok && n.Slot == 0 && n.Spec.Role == swarm.NodeRoleWorker
}
