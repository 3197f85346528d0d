package managerrole

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/ca"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store"
)

// authorize returns what the owner of a valid certificate may do, by this replica's
// state. raft is set for a connection between replicas.
//
// A certificate's generation is the store's index when it was issued, so it shows
// whether this replica is behind the manager that issued it. A replica that is behind
// accepts Raft connections of managers, and nothing else.
func authorize(s *store.Snapshot, n pki.Node, raft bool) control.Class {
	newer := s.Cluster() == nil || n.Generation > s.Index
	node, known := s.Nodes.Get(n.ID)
	switch {
	case raft && newer && n.Role == pki.Manager:
		return control.Manager
	case !known && !newer:
		return control.Removed
	case n.Expired && n.Generation < node.Generation:
		return control.Unknown // the node has a newer one: this one may be stolen
	case !known:
		return control.Early
	case n.Generation < node.MinGeneration:
		return control.Unknown // it needs another certificate
	case n.Role == pki.Manager && node.Spec.Role == swarm.NodeRoleManager:
		return control.Manager
	case raft && n.Role == pki.Manager && ca.Role(node) == swarm.NodeRoleManager:
		// It is demoted, and still counts as a replica: without it there might be no
		// majority to remove it. For anything else it is not a manager.
		return control.Manager
	case raft:
		return control.Unknown
	}
	return control.Worker
}
