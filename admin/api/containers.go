package api

import "github.com/moby/moby/api/types/container"

// PlainContainersPath replies with [PlainContainers]: on a manager those of all nodes, and else the node's own.
const PlainContainersPath = "/skep/containers"

// PlainContainers lists the containers that belong to no service.
type PlainContainers struct {
	// Containers are ordered by name and node. They include the stopped ones.
	Containers []PlainContainer
	// Unlisted are the nodes whose containers are missing.
	Unlisted []UnlistedNode `json:",omitempty"`
	// OnlyNode is the name of the replying node if it is not a manager, and so has asked no other node.
	OnlyNode string `json:",omitempty"`
}

// PlainContainer describes a container. It has no command, environment or labels, because these may contain secrets.
type PlainContainer struct {
	ID, Name string
	// Node is the name of its node. NodeID is empty unless a manager has replied.
	Node   string
	NodeID string `json:",omitempty"`
	Image  string
	State  container.ContainerState
	// Status is the text that skep ps shows, such as "Up 2 hours".
	Status string
	// Restarts counts the restarts by its restart policy.
	Restarts int
	Ports    []container.PortSummary `json:",omitempty"`
}

// UnlistedNode is a node that has not contributed to a list.
type UnlistedNode struct {
	Node string
	// Reason is a sentence without the node's name and without a full stop.
	Reason string
}
