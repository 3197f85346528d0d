// SPDX-License-Identifier: Apache-2.0

// Package publish publishes ports of containers on the node that runs them.
//
// [Plan] is pure: it turns the node's endpoints into an nftables table that translates
// the destinations of connections. For a connection to any address of the node, the
// table looks up address, protocol and port, then protocol and port alone. The result
// is a chain that translates the destination to the container. So the same rules serve
// other machines, the node itself (also at 127.0.0.1), other containers and the
// container itself.
//
// [Ports] reserves the ports, so that no other program can listen on them. The routing
// mesh, by which all nodes publish a port, is in net/ingress.
package publish

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"
	"golang.org/x/sys/unix"

	"skep/net/endpoint"
	"skep/net/nft"
)

// Network describes the node's bridges. Bridge and Subnet are those of the default bridge
// network, and Table is the name of the nftables table.
type Network struct {
	Table  string
	Bridge string
	Subnet netip.Prefix
	// Subnet6 is valid if the default bridge has IPv6.
	Subnet6 netip.Prefix
	// Others are the subnets of the bridges that users created.
	Others []Subnet
	// Confined keeps all endpoints from beginning a connection that leaves their bridge.
	Confined bool
	// Nodes are the public addresses of the swarm's nodes, which may connect to private ports.
	Nodes []netip.Addr
}

// Endpoint is a container's address on one of the node's bridges, with its published ports.
type Endpoint struct {
	ID      string // of the container
	Address netip.Addr
	Ports   []endpoint.Port
}

// Chains and maps that the table always has.
const (
	byAddress = "bound"
	byPort    = "ports"
	published = "published"
)

// Plan returns the table that publishes the endpoints' ports. The order of the
// endpoints makes no difference. No two endpoints may publish the same port of the
// node. The table is that of IPv4; [Plan6] returns the one for IPv6.
func Plan(n Network, endpoints []Endpoint) nft.Table {
	return withPrivatePorts(withBindings(baseTable(n, endpoints), endpoints), n, endpoints)
}

// withBindings adds an element and a chain for each port of the table's family.
func withBindings(t nft.Table, endpoints []Endpoint) nft.Table {
	bound := &t.Maps[0].Elements
	ports := &t.Maps[1].Elements
	for _, s := range bindings(endpoints, t.Family == nft.IPv6) {
		// The map has matched the protocol already, but nft loads a saved rule with a port only if it names one.
		translate := nft.Rule{}.Proto(s.listen.Number()).Translate([]nft.Target{s.target})
		chain := nft.Chain{Name: s.listen.chainName(), Rules: []nft.Rule{translate}}
		t.Chains = append(t.Chains, chain)
		e := nft.Element{Key: s.listen.Key(), Chain: chain.Name}
		if s.listen.atOneAddress() {
			*bound = append(*bound, e)
		} else {
			*ports = append(*ports, e)
		}
	}
	return t
}

// baseTable returns the table with empty maps.
func baseTable(n Network, endpoints []Endpoint) nft.Table {
	var r nft.Rule
	subnets := append([]Subnet{{Bridge: n.Bridge, Prefix: n.Subnet}}, ofFamily(n.Others, netip.Addr.Is4)...)
	var guard []nft.Rule
	for _, s := range subnets {
		// Bridges have route_localnet set, so that the node can reach published ports at
		// 127.0.0.1. That would also let containers reach the node's loopback addresses
		// and send from them, so drop such packets.
		guard = append(guard, r.IfName(s.Bridge).To(Loopback()).Drop(), r.IfName(s.Bridge).From(Loopback()).Drop())
	}
	// In a map's key, address, protocol and port take four bytes each: see [nft.PortKey].
	return nft.Table{
		Name: n.Table,
		Maps: []nft.Map{{Name: byAddress, Width: 12}, {Name: byPort, Width: 8}},
		Chains: append([]nft.Chain{
			nft.BaseChain("guard", "filter", nft.Prerouting, -300, append(guard, n.withoutIPv4()...)...),
			// Another machine can send packets to 127.0.0.1. The kernel drops them only if they are not translated.
			nft.BaseChain("prerouting", "nat", nft.Prerouting, -100, r.To(Loopback()).Accept(), r.ToLocal().Jump(published)),
			nft.BaseChain("output", "nat", nft.Output, -100, r.ToLocal().Jump(published)),
			forward(subnets, endpoints),
			postrouting(subnets),
			{Name: published, Rules: []nft.Rule{r.ByAddressAndPort(byAddress), r.ByPort(byPort)}},
		}, confinement(n, subnets)...),
	}
}

// Loopback returns the loopback addresses, 127.0.0.0/8.
func Loopback() netip.Prefix { return netip.MustParsePrefix("127.0.0.0/8") }

// NodePort is a port of the node.
type NodePort struct {
	Address  netip.Addr // not valid if it is any address of IPv4, and :: for any of IPv6
	Protocol network.IPProtocol
	Port     uint16
}

func nodePort(p endpoint.Port) NodePort {
	a, err := netip.ParseAddr(p.HostIP)
	if a = a.Unmap(); err != nil || a == netip.IPv4Unspecified() {
		a = netip.Addr{}
	}
	return NodePort{a, p.Protocol, p.Host}
}

func (l NodePort) atOneAddress() bool { return l.Address.IsValid() && !l.Address.IsUnspecified() }

// Key returns the port's key in the table's maps.
func (l NodePort) Key() string {
	if !l.atOneAddress() {
		return nft.PortKey(netip.Addr{}, l.Number(), l.Port)
	}
	return nft.PortKey(l.Address, l.Number(), l.Port)
}

// Number returns the number of the protocol.
func (l NodePort) Number() uint8 {
	if l.Protocol == network.UDP {
		return unix.IPPROTO_UDP
	}
	return unix.IPPROTO_TCP
}

// PortOfKey is the inverse of [NodePort.Key].
func PortOfKey(key string) NodePort {
	var address netip.Addr
	if n := len(key) - nft.WidthPort; n > 0 {
		address, _ = netip.AddrFromSlice([]byte(key[:n]))
		key = key[n:]
	}
	proto, port := nft.UnpackPortKey(key)
	if proto == unix.IPPROTO_UDP {
		return NodePort{address, network.UDP, port}
	}
	return NodePort{address, network.TCP, port}
}

func (l NodePort) chainName() string {
	if l.atOneAddress() { // nft cannot read a name with a colon
		return fmt.Sprintf("%s-%s-%d", l.Protocol, strings.ReplaceAll(l.Address.String(), ":", "."), l.Port)
	}
	return fmt.Sprintf("%s-%d", l.Protocol, l.Port)
}

// Compare orders ports by address, number and protocol.
func (l NodePort) Compare(o NodePort) int {
	return cmp.Or(l.Address.Compare(o.Address), cmp.Compare(l.Port, o.Port), cmp.Compare(l.Protocol, o.Protocol))
}

// binding is a port of the node and the container's port that it leads to.
type binding struct {
	listen NodePort
	target nft.Target
}

// bindings returns the endpoints' ports of one family, sorted by the node's ports.
func bindings(endpoints []Endpoint, v6 bool) []binding {
	var out []binding
	for _, e := range endpoints {
		for _, p := range e.Ports {
			if e.Address.Is6() == v6 && p.AtIPv6() == v6 {
				out = append(out, binding{nodePort(p), nft.Target{Address: e.Address, Port: p.Container}})
			}
		}
	}
	slices.SortFunc(out, func(x, y binding) int {
		return cmp.Or(x.listen.Compare(y.listen), x.target.Address.Compare(y.target.Address), cmp.Compare(x.target.Port, y.target.Port))
	})
	return slices.CompactFunc(out, func(x, y binding) bool { return x.listen == y.listen })
}
