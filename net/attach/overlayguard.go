// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"skep/net/nft"
)

// The kernel's VXLAN socket listens on all addresses and takes frames from anybody. The guard drops
// those of the node's overlays unless another node has sent them to this node's data path address.
// It matches VXLAN IDs, because other programs can have devices on the same port.
//
// The guard is a part of the node's table. An earlier version of Skep replaces that table, whereas
// one of its own would stay after a downgrade, and shut out nodes that join later.

// guardName is the name of the guard's chain and of its set of nodes.
const guardName = "overlays"

// Overlays says who may send frames to the node's overlays.
type Overlays struct {
	// Local is this node's data path address, and Nodes are those of all nodes.
	Local netip.Addr
	Nodes []netip.Addr
	// VNIs has the VXLAN IDs by UDP port.
	VNIs map[uint16][]uint32
}

// GuardOverlays makes the overlays take frames only from nodes. The zero value removes the guard.
func (a *Attach) GuardOverlays(ctx context.Context, o Overlays) error {
	guard := planGuard(o)
	a.mu.Lock()
	a.guard = guard
	a.mu.Unlock()
	return a.publish(ctx)
}

// planGuard returns what the guard adds to the node's table of one family.
func planGuard(o Overlays) (guard nft.Table) {
	if len(o.VNIs) == 0 || !o.Local.IsValid() {
		return guard
	}
	nodes := nft.Map{Name: guardName, Key: "ipv4_addr"}
	source := nft.SourceIPv4
	if o.Local.Is6() {
		guard.Family, nodes.Key, source = nft.IPv6, "ipv6_addr", nft.SourceIPv6
	}
	for _, node := range slices.Compact(slices.SortedFunc(slices.Values(o.Nodes), netip.Addr.Compare)) {
		if node.BitLen() == o.Local.BitLen() {
			nodes.Elements = append(nodes.Elements, nft.Element{Key: nft.Pack(node)})
		}
	}
	var r nft.Rule
	rules := []nft.Rule{
		r.Proto(unix.IPPROTO_TCP).Accept(), // spares most packets a rule for each network
		r.To(netip.PrefixFrom(o.Local, o.Local.BitLen())).In(guardName, source).Accept(),
	}
	for _, port := range slices.Sorted(maps.Keys(o.VNIs)) {
		for _, vni := range o.VNIs[port] {
			rules = append(rules, r.Proto(unix.IPPROTO_UDP).DestinationPort(port).VNI(vni).Drop())
		}
	}
	guard.Maps = []nft.Map{nodes}
	guard.Chains = []nft.Chain{nft.BaseChain(guardName, "filter", nft.Input, 0, rules...)}
	return guard
}

// readGuard returns the guard that an earlier process has left. It has to stay until the managers are heard.
func readGuard(c *nft.Conn, table string) nft.Table {
	for _, family := range []nft.Family{nft.IPv4, nft.IPv6} {
		t, _, _ := c.Read(family, table) // a table that cannot be read is replaced, and the next plan has a guard
		t.Maps = slices.DeleteFunc(t.Maps, func(m nft.Map) bool { return m.Name != guardName })
		t.Chains = slices.DeleteFunc(t.Chains, func(c nft.Chain) bool { return c.Name != guardName })
		if len(t.Maps) > 0 && len(t.Chains) > 0 {
			return t
		}
	}
	return nft.Table{}
}

func (a *Attach) withGuard(t nft.Table) nft.Table {
	a.mu.Lock()
	defer a.mu.Unlock()
	if t.Family == a.guard.Family {
		t.Maps = append(t.Maps, a.guard.Maps...)
		t.Chains = append(t.Chains, a.guard.Chains...)
	}
	return t
}
