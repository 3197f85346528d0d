package overview

import (
	"net/netip"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/custody"
)

// Node is a record of the table "nodes".
type Node struct {
	Name, Addr, Platform, Version string

	Role         swarm.NodeRole
	Availability swarm.NodeAvailability
	State        swarm.NodeState
	Message      string               `json:",omitempty"`
	Manager      *swarm.ManagerStatus `json:",omitempty"`
	// Labels has the names that constraints use, such as node.labels.zone.
	Labels          map[string]string
	Total, Reserved Resources
}

// Resources are CPUs and memory.
type Resources struct{ NanoCPUs, MemoryBytes int64 }

// Service is a record of the table "services".
type Service struct {
	Name, Stack, Image, Mode string

	Version uint64
	Created time.Time
	swarm.ServiceStatus
	// UnknownTasks ran when their nodes were last heard. They are not among the running ones.
	UnknownTasks uint64              `json:",omitempty"`
	Update       *swarm.UpdateStatus `json:",omitempty"`
	// PreviousImage is empty if there is no spec to roll back to.
	PreviousImage string             `json:",omitempty"`
	Ports         []swarm.PortConfig `json:",omitempty"`
	// Networks, Secrets and Configs are IDs.
	Networks, Secrets, Configs []string `json:",omitempty"`
}

// Task is a record of the table "tasks".
type Task struct {
	Service, Node string
	// Slot is empty in global services. Those of jobs begin at 0.
	Slot string `json:",omitempty"`
	// State is that of the Engine API, or "unknown" on a node that is down or not heard.
	State, Desired swarm.TaskState
	Since          int64  // Unix seconds
	Reason         string `json:",omitempty"`
	// Outdated is the task's image if the task does not run its service's spec.
	Outdated string `json:",omitempty"`
	// Addresses has the task's addresses on all networks, with spaces between them.
	Addresses string `json:",omitempty"`
}

// Network is a record of the table "networks".
type Network struct {
	Name, Stack string

	Subnets []netip.Prefix `json:",omitempty"`
	// Containers are the names of the standalone containers on it, by their IDs.
	Containers map[string]string `json:",omitempty"`
	Problem    string            `json:",omitempty"`

	Ingress, Internal, Attachable, Encrypted bool `json:",omitempty"`
}

// Payload is a record of the tables "secrets" and "configs". It never has their data.
type Payload struct {
	Name, Stack string
	Created     time.Time
	// Services are the IDs of those that mount it or have it in a route. Swarm names the swarm's own uses.
	Services []string      `json:",omitempty"`
	Swarm    []custody.How `json:",omitempty"`
	// A rollback needs it for the services that Previous names, and for these Releases, by their stack.
	Previous []string            `json:",omitempty"`
	Releases map[string][]uint64 `json:",omitempty"`
}
