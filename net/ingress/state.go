// SPDX-License-Identifier: Apache-2.0

package ingress

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/network"

	"skep/net/balance"
	"skep/net/endpoint"
	"skep/net/publish"
	"skep/store/labelspec"
)

// State configures a node's part of the routing mesh.
type State struct {
	// Namespace is the path of the ingress network's namespace on this node. If it is
	// empty, the mesh is removed from the node.
	Namespace string
	// Slot is this node's, from 1 to 1023.
	Slot int
	// Subnets are those of the ingress network. IPv6 ones are ignored.
	Subnets []netip.Prefix
	// Routers are the slots of all nodes.
	Routers   []int
	Published []Published
	// Nodes are the public addresses of the nodes, which may connect to private ports.
	Nodes []netip.Addr
}

// Published is a port that all nodes publish.
type Published struct {
	Protocol network.IPProtocol
	Port     uint16
	Service  string // its ID
	// Addresses limits the port to these addresses, whether or not the node has them now. Those of IPv6
	// open nothing here. Without any the port answers at all addresses.
	Addresses []netip.Addr
	// Private limits the port to clients with private addresses, and to the nodes.
	Private bool
	// Source is what a task sees of its clients: their addresses ([labelspec.SourcePreserve],
	// the default) or that of a router ([labelspec.SourceSNAT]).
	Source string
	// Backends are the tasks that serve the port. If none is active, new connections
	// are dropped.
	Backends []Backend
}

// Backend is a task that serves a port.
type Backend struct {
	Address netip.Addr // on the ingress network
	Target  uint16     // the port that it listens on
	// Index is the number of the port among those of the task, see [ContainerPort].
	Index int
	// Draining backends keep their connections and get no new ones.
	Draining bool
}

// Conflict is a published port that this node could not publish, or publishes without
// having reserved it.
type Conflict struct {
	Protocol network.IPProtocol
	Port     uint16
	Service  string // its ID
	Reason   string
}

func (p Published) nodePort() publish.NodePort {
	return publish.NodePort{Protocol: p.Protocol, Port: p.Port}
}

func (p Published) compare(o Published) int {
	return cmp.Or(p.nodePort().Compare(o.nodePort()), cmp.Compare(p.Service, o.Service))
}

// nodePorts returns the ports of the node that lead to p.
func (p Published) nodePorts() (ports []publish.NodePort) {
	if len(p.Addresses) == 0 || slices.Contains(p.Addresses, netip.IPv4Unspecified()) {
		return []publish.NodePort{p.nodePort()}
	}
	for _, a := range p.Addresses {
		if a.Is4() {
			ports = append(ports, publish.NodePort{Address: a, Protocol: p.Protocol, Port: p.Port})
		}
	}
	return ports
}

// nodePorts returns the ports of the node that lead to the router.
func (r routing) nodePorts() (ports []publish.NodePort) {
	for _, p := range r.published {
		ports = append(ports, p.nodePorts()...)
	}
	return ports
}

// portSpec returns a port as [publish.Ports] reserves it.
func portSpec(l publish.NodePort) []endpoint.Port {
	p := endpoint.Port{Protocol: l.Protocol, Host: l.Port, Container: l.Port}
	if l.Address.IsValid() {
		p.HostIP, p.Floating = l.Address.String(), true
	}
	return []endpoint.Port{p}
}

func (p Published) conflict(format string, args ...any) Conflict {
	return Conflict{p.Protocol, p.Port, p.Service, fmt.Sprintf(format, args...)}
}

// routing is what the kernel is to do for a [State].
type routing struct {
	published []Published // in order, each port once
	conflicts []Conflict
	// fallbacks says by service why its tasks do not see their clients' addresses,
	// although they should.
	fallbacks map[string]string
	services  []balance.Service
	// snat are the tasks' ports whose connections get the router's address as their
	// source.
	snat []target
}

// target is a task's port.
type target struct {
	address netip.Addr
	proto   uint8
	port    uint16
}

func (t target) compare(o target) int {
	return cmp.Or(t.address.Compare(o.address), cmp.Compare(t.proto, o.proto), cmp.Compare(t.port, o.port))
}

// route decides what to do for each published port. sandbox is the router's address on
// the node's bridge.
func (s State) route(sandbox netip.Addr) routing {
	r := routing{fallbacks: map[string]string{}}
	all := slices.SortedFunc(slices.Values(s.Published), Published.compare)
	for i, p := range all {
		switch {
		case p.Protocol != network.TCP && p.Protocol != network.UDP:
			r.conflicts = append(r.conflicts, p.conflict("publish port %d/%s: only tcp and udp are supported", p.Port, p.Protocol))
			continue
		case i > 0 && all[i-1].nodePort() == p.nodePort():
			r.conflicts = append(r.conflicts, p.conflict("port %d/%s is published by service %s", p.Port, p.Protocol, all[i-1].Service))
			continue
		}
		r.published = append(r.published, p)
		r.services = append(r.services, r.service(p, sandbox, s.Slot))
	}
	slices.SortFunc(r.snat, target.compare)
	r.snat = slices.Compact(r.snat)
	return r
}

func (r *routing) service(p Published, sandbox netip.Addr, slot int) balance.Service {
	out := balance.Service{Address: sandbox, Protocol: p.Protocol, Port: p.Port}
	for _, b := range p.Backends {
		port, ok := WirePort(b.Index, slot)
		if !ok && p.Source != labelspec.SourceSNAT {
			r.fallbacks[p.Service] = fmt.Sprintf("its tasks publish more than %d ports", maxPorts)
		}
		if !ok || p.Source == labelspec.SourceSNAT {
			port = b.Target
			r.snat = append(r.snat, target{b.Address, p.nodePort().Number(), port})
		}
		out.Backends = append(out.Backends, balance.Backend{Address: b.Address, Port: port, Draining: b.Draining})
	}
	return out
}
