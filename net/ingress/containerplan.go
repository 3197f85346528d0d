// SPDX-License-Identifier: Apache-2.0

package ingress

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/network"
	"golang.org/x/sys/unix"

	"skep/net/link"
	"skep/net/nft"
	"skep/net/publish"
)

// Container is a container on the ingress network.
type Container struct {
	Namespace string // the path of its network namespace
	Interface string // the network's device in it
	Address   netip.Prefix
	Gateway   netip.Addr
	Subnet    netip.Prefix
	Ports     []ContainerPort
}

// ContainerPort is a port that the container's service publishes.
type ContainerPort struct {
	Protocol network.IPProtocol
	Target   uint16 // the port that the container listens on
	// Index numbers the ports that a task publishes, from 0. It is the same on all
	// nodes. A target that is published at two ports has two indexes.
	Index int
}

const (
	protocolICMP = unix.IPPROTO_ICMP
	// udpTimeout is how long the table remembers UDP senders.
	udpTimeout = 3 * time.Minute
)

// planContainer returns the table in a container's namespace.
//
// A connection to a wire port goes to the port that the container listens on. Two
// nodes may send it connections from the same client's address and port. The empty nat
// chain at input makes the kernel change the port of the second one, and only then.
func planContainer(c Container, listeners []link.Listener) nft.Table {
	var r nft.Rule
	self := netip.PrefixFrom(c.Address.Addr(), 32)
	in := r.IfName(c.Interface)
	sender := []nft.Part{nft.SourceIPv4, nft.SourcePort, nft.DestPort}
	answers := append(fromListeners(listeners),
		r.Proto(unix.IPPROTO_UDP).NotFrom(self).In("senders", nft.DestIPv4, nft.DestPort, nft.SourcePort).SetSource(self.Addr()))
	t := nft.Table{
		Name: meshTable,
		Maps: []nft.Map{
			{Name: "targets", Key: "inet_proto . inet_service", Elements: targetsOf(c)},
			{Name: "senders", Key: "ipv4_addr . inet_service . inet_service", Timeout: udpTimeout},
		},
		Chains: []nft.Chain{
			nft.BaseChain("prerouting", "nat", nft.Prerouting, -100, redirects(c, listeners)...),
			nft.BaseChain("filter", "filter", nft.Input, 0,
				// The address is reached by the ingress network's device only.
				r.NotIfName(c.Interface).NotIfName("lo").To(self).Drop(),
				in.Established().Accept(),
				in.Translated().Accept(),
				in.From(routers()).In("targets", nft.Protocol, nft.DestPort).Accept(),
				in.Proto(unix.IPPROTO_ICMP).Accept(),
				in.Drop()),
			nft.BaseChain("input", "nat", nft.Input, 100),
			// A UDP reply must come from the address that the request was sent to. A program
			// may leave the source to the kernel, which would take the address of the device
			// that leads to the client.
			nft.BaseChain("remember", "filter", nft.Input, 110,
				in.Proto(unix.IPPROTO_UDP).Remember("senders", sender...)),
			nft.BaseChain("answer", "route", nft.Output, -300, answers...),
		},
	}
	if len(listeners) > 0 { // the node checks the ports from within the container
		t.Chains = append(t.Chains, nft.BaseChain("output", "nat", nft.Output, -100, toListeners(c, r, listeners)...))
	}
	return t
}

// redirects returns the rules that redirect wire ports to the container's ports. They
// do not apply to other containers on the network, which must not use wire ports.
func redirects(c Container, listeners []link.Listener) []nft.Rule {
	var out []nft.Rule
	in := nft.Rule{}.IfName(c.Interface).To(netip.PrefixFrom(c.Address.Addr(), 32)).NotFrom(c.Subnet.Masked())
	for _, p := range portsOf(c) {
		if first, ok := WirePort(p.Index, 1); ok {
			out = append(out, in.Proto(p.nodePort().Number()).Masked(nft.DestPort, indexBits, first&indexBits).
				Translate(destination(c, p, listeners)))
		}
	}
	return append(out, toListeners(c, nft.Rule{}.IfName(c.Interface).From(routers()), listeners)...)
}

func targetsOf(c Container) []nft.Element {
	var out []nft.Element
	for _, p := range portsOf(c) {
		e := nft.Element{Key: p.nodePort().Key()}
		if !slices.Contains(out, e) {
			out = append(out, e)
		}
	}
	return out
}

// portsOf returns the TCP and UDP ports, sorted.
func portsOf(c Container) []ContainerPort {
	ports := slices.DeleteFunc(slices.Clone(c.Ports), func(p ContainerPort) bool {
		return p.Protocol != network.TCP && p.Protocol != network.UDP
	})
	slices.SortFunc(ports, func(x, y ContainerPort) int {
		return cmp.Or(cmp.Compare(x.Index, y.Index), cmp.Compare(x.Protocol, y.Protocol), cmp.Compare(x.Target, y.Target))
	})
	return slices.Compact(ports)
}

func (p ContainerPort) nodePort() publish.NodePort {
	return publish.NodePort{Protocol: p.Protocol, Port: p.Target}
}
