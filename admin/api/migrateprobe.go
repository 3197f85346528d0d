// SPDX-License-Identifier: Apache-2.0

package api

import "net/netip"

// "skep migrate" moves the services of a Docker swarm to Skep on the same machines. A connection that worked under
// Docker may be blocked afterwards, for example by a firewall. To find that out, the command has nodes try
// connections from the services' containers, under Docker and under Skep. These types are that request and its reply.

// MigrateProbe asks a node to open TCP connections, and to close them without sending anything.
type MigrateProbe struct {
	// InDocker says that services are Docker's, and not Skep's.
	InDocker bool
	Dials    []MigrateDial
	// Peers has the services for which the node lists the connections that their containers have opened.
	Peers []string
}

// MigrateDial is one connection. Its far end can be the stand-in: a network namespace that the node
// makes for the probe, and whose packets the machine forwards and filters like those of another machine.
type MigrateDial struct {
	// Service is the service from whose container on this machine the connection is opened.
	// If it is empty, the machine opens it.
	Service string
	To      netip.AddrPort
	// StandIn makes the container connect to the stand-in. Without a service, the stand-in
	// connects to the port of To on this machine.
	StandIn bool
}

// MigrateProbed is the result of a [MigrateProbe].
type MigrateProbed struct {
	// Outcomes has one entry for each dial.
	Outcomes []DialOutcome
	// Peers has the far ends of each service's connections.
	Peers map[string][]netip.AddrPort
}

// DialOutcome is what has become of a [MigrateDial].
type DialOutcome struct {
	// Error is empty if the connection was accepted.
	Error string
	// Refused is set if the far end was reached, and has refused it.
	Refused bool
}
