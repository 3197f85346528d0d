// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"fmt"
	"net/netip"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

// A move is verified by checks: whatever answered in Docker must also answer in Skep. A [Check] says what must work,
// in terms that apply to both swarms. A [ProofSide] is a snapshot of one swarm, from which the TCP connections that
// test the check are derived ([ProofDial]).
//
// Some checks use the "stand-in": a network namespace on a machine, whose packets the firewall treats like those of
// another machine.

// CheckKind is the kind of a [Check]. The values are in the journal.
type CheckKind string

// The kinds.
const (
	// PortCheck is a published TCP port that accepts a connection from another machine.
	PortCheck CheckKind = "port"
	// NearPortCheck is a published TCP port that accepts a connection from the stand-in of its own machine. It is
	// for swarms of one machine, and for firewalls that admit the clients but not the other machines.
	NearPortCheck CheckKind = "near-port"
	// OutboundCheck is a service whose containers reach the stand-in.
	OutboundCheck CheckKind = "outbound"
	// NeighbourCheck is a service whose containers reach another machine of the swarm.
	NeighbourCheck CheckKind = "neighbour"
	// PeerCheck is an address to which a service had a connection.
	PeerCheck CheckKind = "peer"
	// NetworkCheck is a network whose tasks reach each other between machines.
	NetworkCheck CheckKind = "network"
	// HealthCheck is a service whose containers pass their health check.
	HealthCheck CheckKind = "health"
)

// Check is something that works in Docker, and must work in Skep too. It is stored in the journal.
type Check struct {
	Kind CheckKind
	// Service is empty for a NetworkCheck.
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
	case PortCheck, NearPortCheck:
		if c.Port.PublishedPort == 0 {
			return fmt.Sprintf("the published port for target port %d of %s", c.Port.TargetPort, c.Service)
		}
		return fmt.Sprintf("port %d of %s", c.Port.PublishedPort, c.Service)
	case OutboundCheck:
		return "outbound traffic of " + c.Service
	case NeighbourCheck:
		return "traffic from " + c.Service + " to other machines"
	case PeerCheck:
		return fmt.Sprintf("traffic from %s to %s", c.Service, c.Peer)
	case NetworkCheck:
		return "network " + c.Network + " between machines"
	case HealthCheck:
		return "the health check of " + c.Service
	}
	return string(c.Kind)
}

// ProofSide is a snapshot of one of the two swarms.
type ProofSide struct {
	// Services are by their names.
	Services map[string]swarm.Service
	Tasks    []swarm.Task
	Machines []ProofMachine
	// Far is set for Docker's swarm in a move to other machines. No Skep node runs there, so no connection can be
	// opened from its containers.
	Far bool
}

// ProofMachine is a machine of a [ProofSide].
type ProofMachine struct {
	// ID identifies the machine on both sides: it is the node ID in Docker's swarm of this machine, or of the
	// machine that it replaces. Node is its node ID in this side's swarm.
	ID, Node string
	// Prober is the ID of the node of Skep that opens connections for it.
	Prober     string
	Host       string
	Addr       netip.Addr
	Containers []api.SurveyedContainer
}

// ProofDial is a connection that a node opens for a check.
type ProofDial struct {
	api.MigrateDial
	// Prober is the node's ID, and Where tells the user which machines the connection is between.
	Prober, Where string
}

// Passes reports whether the outcome of one of its dials is what a check asks for.
func (c Check) Passes(o api.DialOutcome) bool {
	// A network is tried at a port where nothing listens: the refusal has crossed it both ways.
	crossedNetwork := o.Refused && c.Kind == NetworkCheck
	return o.Error == "" || crossedNetwork
}
