// SPDX-License-Identifier: Apache-2.0

// Package proof decides what skep migrate tries before a move, and must find again after it.
//
// A [Check] names something that answers, in terms that hold in both swarms. The connections that
// try it depend on where the tasks run, so they are derived anew for each [Side]. The package has no I/O.
package proof

import (
	"fmt"
	"net/netip"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/machine"
)

// Kind is the kind of a [Check]. The values are in the journal.
type Kind string

// The kinds.
const (
	// Port is a published TCP port that accepts a connection from another machine.
	Port Kind = "port"
	// NearPort is one that accepts a connection from the stand-in of its own machine. It is for swarms
	// of one machine, and for firewalls that admit the clients but not the other machines.
	NearPort Kind = "near-port"
	// Outbound is a service whose containers reach the stand-in.
	Outbound Kind = "outbound"
	// Neighbour is a service whose containers reach another machine of the swarm.
	Neighbour Kind = "neighbour"
	// Peer is an address to which a service had a connection.
	Peer Kind = "peer"
	// Network is a network whose tasks reach each other between machines.
	Network Kind = "network"
	// Health is a service whose containers pass their health check.
	Health Kind = "health"
)

// Check is something that answers. It is stored in the journal.
type Check struct {
	Kind Kind
	// Service is empty for a Network.
	Service string `json:",omitempty"`
	// Port is as in the spec, so it has no published port if the swarm chooses one.
	Port swarm.PortConfig `json:",omitzero"`
	// Machine is the ID in Docker's swarm of the machine with the port. If it is empty, the port
	// answers wherever the tasks run.
	Machine string         `json:",omitempty"`
	Peer    netip.AddrPort `json:",omitzero"`
	// Network is a name, and Users are the services on it.
	Network string   `json:",omitempty"`
	Users   []string `json:",omitempty"`
	// Healthy is the number of containers that pass their health check.
	Healthy int `json:",omitempty"`
}

// String names what is checked, without its machine.
func (c Check) String() string {
	switch c.Kind {
	case Port, NearPort:
		if c.Port.PublishedPort == 0 {
			return fmt.Sprintf("the port for %d of %s", c.Port.TargetPort, c.Service)
		}
		return fmt.Sprintf("port %d of %s", c.Port.PublishedPort, c.Service)
	case Outbound:
		return "outbound traffic of " + c.Service
	case Neighbour:
		return "traffic from " + c.Service + " to other machines"
	case Peer:
		return fmt.Sprintf("traffic from %s to %s", c.Service, c.Peer)
	case Network:
		return "network " + c.Network + " between machines"
	case Health:
		return "the health check of " + c.Service
	}
	return string(c.Kind)
}

// Side is one of the swarms at one time.
type Side struct {
	// Services are by their names.
	Services map[string]swarm.Service
	Tasks    []swarm.Task
	Machines []Machine
	// Far is set for a swarm of Docker on other machines than Skep's. No node can enter its containers.
	Far bool
}

// Machine is a machine of a [Side].
type Machine struct {
	// ID is that of the machine, or of the one that it takes over from, in Docker's swarm. Node is its
	// ID in the side's own swarm.
	ID, Node string
	// Prober is the ID of the node of Skep that opens connections for it.
	Prober     string
	Host       string
	Addr       netip.Addr
	Containers []machine.SurveyedContainer
}

// Dial is a connection that a node opens for a check.
type Dial struct {
	machine.MigrateDial
	// Prober is the node's ID, and Where tells the user which machines the connection is between.
	Prober, Where string
}

// Passes reports whether the outcome of one of its dials is what a check asks for.
func (c Check) Passes(o machine.DialOutcome) bool {
	// A network is tried at a port where nothing listens: the refusal has crossed it both ways.
	return o.Error == "" || o.Refused && c.Kind == Network
}
