// SPDX-License-Identifier: Apache-2.0

package ingress

import (
	"net/netip"
	"slices"
	"time"

	"skep/net/nft"
	"skep/net/publish"
)

// meshTable is the name of the tables in the namespaces of the ingress network and of
// its containers.
const meshTable = "skep-mesh"

// The devices in the ingress network's namespace: the leg to the node's bridge,
// and the network's own bridge, by which the router is on the network.
const (
	uplink        = "node0"
	networkBridge = "br0"
)

// planNode returns the table in the node's own namespace. It translates connections to
// a published port, at any address of the node or at its own, to the router.
func planNode(c Config, published []publish.NodePort) nft.Table {
	var r nft.Rule
	toMesh := r.ToLocal().In("published", nft.Protocol, nft.DestPort).Translate([]nft.Target{{Address: c.Sandbox}})
	out := r.OutName(c.Bridge).To(netip.PrefixFrom(c.Sandbox, c.Sandbox.BitLen()))
	t := nft.Table{
		Name: "skep-mesh-" + c.Scope,
		Maps: []nft.Map{{Name: "published", Key: "inet_proto . inet_service"}},
		Chains: []nft.Chain{
			nft.BaseChain("prerouting", "nat", nft.Prerouting, -100, toMesh),
			nft.BaseChain("output", "nat", nft.Output, -100, toMesh),
			nft.BaseChain("postrouting", "nat", nft.Postrouting, 100,
				out.From(publish.Loopback()).Masquerade(),
				// Replies to containers on the bridge must pass the node.
				out.From(c.BridgeSubnet).Translated().Masquerade()),
		},
	}
	var bound []nft.Element
	for _, l := range published {
		if e := (nft.Element{Key: l.Key()}); l.Address.IsValid() {
			bound = append(bound, e)
		} else {
			t.Maps[0].Elements = append(t.Maps[0].Elements, e)
		}
	}
	return withBound(t, c, bound)
}

// planRouter returns the table that filters and translates packets in the ingress
// network's namespace, beside that of the balancer. It forwards connections that the
// balancer has translated, and their replies.
func planRouter(c Config, s State, snat []target) nft.Table {
	var r nft.Rule
	out := r.OutName(networkBridge)
	snatToRouter := func(r nft.Rule) nft.Rule { return r.TranslateSource(RouterAddress(s.Slot)) }
	// Client addresses that other nodes have, too, or that nobody has.
	ambiguous := []nft.Rule{snatToRouter(out.From(c.BridgeSubnet)), snatToRouter(out.From(routers()))}
	for _, p := range s.subnets() {
		ambiguous = append(ambiguous, snatToRouter(out.From(p)))
	}
	t := nft.Table{
		Name: meshTable,
		Maps: []nft.Map{{Name: "snat", Key: "ipv4_addr . inet_proto . inet_service"}},
		Chains: []nft.Chain{
			nft.BaseChain("forward", "filter", nft.Forward, 0,
				r.Established().Accept(),
				r.IfName(uplink).OutName(networkBridge).Translated().Accept(),
				r.Drop()),
			nft.BaseChain("postrouting", "nat", nft.Postrouting, 100,
				append(ambiguous, snatToRouter(out.In("snat", nft.DestIPv4, nft.Protocol, nft.DestPort)))...),
		},
	}
	for _, d := range snat {
		t.Maps[0].Elements = append(t.Maps[0].Elements, nft.Element{Key: nft.PortKey(d.address, d.proto, d.port)})
	}
	return withGuard(t, c, s.Published)
}

// fragmentTimeout is how long the fragments of a packet may take.
const fragmentTimeout = 2 * time.Second

// planSteering returns the table of frames in the ingress network's namespace. Tasks
// send replies to the gateway's MAC, which no device has. The table replaces it by the
// MAC of the router that the connection came from. It decides by the packet alone, and
// remembers only, for a moment, where the first fragment of a packet went.
func planSteering(s State) nft.Table {
	var r nft.Rule
	by := nft.Map{Name: "routers", Key: "ipv4_addr", Value: "ether_addr"}
	slot := nft.Map{Name: "slots", Key: "inet_service", Value: "ether_addr"}
	for _, k := range s.routers() {
		mac := nft.Pack(RouterMAC(k))
		by.Elements = append(by.Elements, nft.Element{Key: nft.Pack(RouterAddress(k)), Value: mac})
		slot.Elements = append(slot.Elements, nft.Element{Key: nft.Pack(uint16(k)), Value: mac})
	}
	parts := nft.Map{Name: "parts", Key: "ipv4_addr . ipv4_addr . integer", Value: "ether_addr", Timeout: fragmentTimeout}
	packet := []nft.Part{nft.SourceIPv4, nft.DestIPv4, nft.PacketID}
	answers := r.ToMAC(gatewayMAC())
	return nft.Table{
		Family: nft.Bridge, Name: meshTable, Maps: []nft.Map{by, slot, parts},
		Chains: []nft.Chain{
			nft.BaseChain("prerouting", "filter", nft.Prerouting, -300,
				// The router had replaced the client's address by its own.
				answers.SetMACBy("routers", nft.DestIPv4),
				// Only the first fragment of a packet has the port.
				answers.FirstFragment().RememberMAC("parts", "slots", nft.SourcePort, slotBits, packet...),
				answers.LaterFragment().SetMACBy("parts", packet...),
				// Replies from a wire port, and ICMP errors about packets to one.
				answers.Proto(protocolICMP).SetMACByMasked("slots", nft.BlamedPort, slotBits),
				answers.SetMACByMasked("slots", nft.SourcePort, slotBits),
				answers.Drop(),
				r.ToMAC(RouterMAC(s.Slot)).ForUs()),
		},
	}
}

// subnets returns the IPv4 subnets.
func (s State) subnets() []netip.Prefix {
	var out []netip.Prefix
	for _, p := range s.Subnets {
		if p.Addr().Is4() {
			out = append(out, p.Masked())
		}
	}
	return out
}

// routers returns the slots of all nodes, this one too, sorted.
func (s State) routers() []int {
	all := []int{s.Slot}
	for _, k := range s.Routers {
		if k >= 1 && k <= lastSlot {
			all = append(all, k)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
