// SPDX-License-Identifier: Apache-2.0

package ingress

import (
	"net/netip"
	"slices"

	"skep/net/nft"
	"skep/net/publish"
)

// withBound adds the ports that answer at one address to the node's table, whose first chains are
// prerouting and output.
func withBound(t nft.Table, c Config, ports []nft.Element) nft.Table {
	if len(ports) == 0 {
		return t
	}
	var r nft.Rule
	toMesh := r.ToLocal().In("bound", nft.DestIPv4, nft.Protocol, nft.DestPort).Translate([]nft.Target{{Address: c.Sandbox}})
	t.Maps = append(t.Maps, nft.Map{Name: "bound", Key: "ipv4_addr . inet_proto . inet_service", Elements: ports})
	// Another machine can send packets to 127.0.0.1. The kernel drops them only if they are not translated.
	t.Chains[0].Rules = append(t.Chains[0].Rules, r.To(publish.Loopback()).Accept(), toMesh)
	t.Chains[1].Rules = append(t.Chains[1].Rules, toMesh)
	return t
}

// withGuard keeps containers from the ports with addresses at the router's own address, which is on
// their bridge. What the node has translated for them comes from the node's address. The node forwards
// nothing else to the router.
func withGuard(t nft.Table, c Config, published []Published) nft.Table {
	var ports []nft.Element
	for _, p := range published {
		if e := (nft.Element{Key: p.nodePort().Key()}); len(p.Addresses) > 0 && !slices.Contains(ports, e) {
			ports = append(ports, e)
		}
	}
	if len(ports) == 0 {
		return t
	}
	bound := nft.Rule{}.To(netip.PrefixFrom(c.Sandbox, 32)).In("bound", nft.Protocol, nft.DestPort)
	t.Maps = append(t.Maps, nft.Map{Name: "bound", Key: "inet_proto . inet_service", Elements: ports})
	t.Chains = append(t.Chains, nft.BaseChain("guard", "filter", nft.Prerouting, -300,
		bound.NotIfName(uplink).Drop(),
		bound.From(c.BridgeSubnet).NotFrom(netip.PrefixFrom(c.BridgeGateway, 32)).Drop()))
	return t
}
