// SPDX-License-Identifier: Apache-2.0

package dns

import "net/netip"

// State has the names that containers can resolve. It must not be changed after it was
// given to [Resolver.Set].
type State struct {
	// Version is returned by [Resolver.Version] and has no other effect.
	Version uint64
	// Networks are by ID. The index of a *Network is kept as long as the pointer stays
	// the same. So an unchanged network should keep its pointer.
	Networks map[string]*Network
	// Stacks are by name.
	Stacks map[string]Stack
}

// Stack is a group of services that owns its names. See [Client.Service].
type Stack struct {
	// Services are their IDs.
	Services []string
	// Names are their names and aliases on all networks.
	Names []string
}

// Network has the names on a network. They are compared without regard to case.
type Network struct {
	ID string
	// Name is the network's. Each name on it can also be written as <name>.<network>.
	Name string
	// Subnets are the network's. Reverse queries for their addresses are never
	// forwarded.
	Subnets   []netip.Prefix
	Services  []Service
	Endpoints []Endpoint
}

// Service is a service on a network.
type Service struct {
	ID   string
	Name string
	// Aliases resolve while an endpoint of the service is active.
	Aliases []string
	// VIPs are what the service's name and aliases resolve to. Without one, they
	// resolve to the addresses of the active endpoints.
	VIPs []netip.Addr
}

// Endpoint is a task or a standalone container on a network.
type Endpoint struct {
	// Service is the ID of the service, empty for a standalone container.
	Service string
	// Active is set if the names of the service resolve to the endpoint.
	Active bool
	// Names are the endpoint's own. They resolve even while it is not active, so that
	// a task can resolve its own name.
	Names []string
	// Aliases may belong to several endpoints. They resolve while one of these is
	// active.
	Aliases   []string
	Addresses []netip.Addr
}
