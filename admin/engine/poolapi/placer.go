package poolapi

import (
	"skep/store"
	"skep/store/object"
)

// Placer chooses the nodes of containers.
type Placer interface {
	// View returns the loads of the nodes in s, with the inventories that survey returns.
	View(s store.Proposer, survey func(*store.Snapshot) []Host) View
}

// View is the nodes of the swarm at one time, with what is reserved on them.
type View interface {
	// Hosts returns the nodes with their inventories.
	Hosts() []Host
	// Reserved returns the reserved processors and memory of each node, by its ID.
	Reserved() map[string]Use
	// Place chooses the node for a container.
	Place(s *Spec) (*object.Node, error)
	// Claim is Place for a container that is about to be made. It also chooses the name if s has
	// none. Name and resources are taken for other claims, until settle says that it was not made.
	Claim(s *Spec) (n *object.Node, settle func(made bool), err error)
}
