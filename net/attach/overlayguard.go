// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skep/net/nft"
)

// The kernel's VXLAN socket listens on all addresses and takes frames from anybody. The guard drops
// those of the node's overlays unless another node has sent them to this node's data path address.
// It matches VXLAN IDs, because other programs can have devices on the same port.
//
// A stranger can forge a node's address, so the guard also drops frames that come the wrong way: see findWrongWay.
// But a stranger cannot complete a TCP handshake, whose answers go to the real node. If a connection comes the wrong
// way too, the network does take that detour, and the frames pass.
//
// The guard is a part of the node's table. Every version of Skep replaces that table, whereas one of its own could stay
// after a downgrade, and shut out nodes that join later.

const (
	// guardName is the name of the guard's chain and of its set of nodes. Its other names begin with it.
	guardName = "overlays"
	// wrongWayName is the name of the chain for packets that come the wrong way, and of the set of those nodes.
	wrongWayName = guardName + "-wrong-way"
	// detourName is the name of a set that has the node's own address for detourTimeout after a sign of a detour.
	detourName    = guardName + "-detour"
	detourTimeout = time.Hour
)

// Overlays says who may send frames to the node's overlays.
type Overlays struct {
	// Local is this node's data path address, and Nodes are those of all nodes.
	Local netip.Addr
	Nodes []netip.Addr
	// VNIs has the VXLAN IDs by UDP port.
	VNIs map[uint16][]uint32
	// Public are the public addresses of all nodes, also with WireGuard. They may connect to private ports.
	Public []netip.Addr
}

type overlayGuard struct {
	mu       sync.Mutex
	rules    nft.Table // see planGuard
	overlays *Overlays // nil while the rules are those of an earlier process
}

// GuardOverlays makes the overlays take frames only from nodes. The zero value removes the guard.
func (f *filter) GuardOverlays(ctx context.Context, o Overlays) error {
	f.guard.mu.Lock()
	f.guard.overlays = &o
	f.guard.mu.Unlock()
	return f.renewGuard(ctx)
}

// renewGuard makes the guard follow the machine's cards and routes.
func (f *filter) renewGuard(ctx context.Context) error {
	f.guard.mu.Lock()
	o := f.guard.overlays
	f.guard.mu.Unlock()
	if o == nil {
		return nil
	}
	wrong, err := findWrongWay(*o)
	if err != nil {
		return err
	}
	guard := planGuard(*o, wrong)
	f.guard.mu.Lock()
	if f.guard.overlays == o { // otherwise a later call has newer nodes
		f.guard.rules = guard
	}
	f.guard.mu.Unlock()
	return f.publish(ctx)
}

// planGuard returns what the guard adds to the node's table of one family.
func planGuard(o Overlays, wrong wrongWay) (guard nft.Table) {
	if len(o.VNIs) == 0 || !o.Local.IsValid() {
		return guard
	}
	key, source, destination := "ipv4_addr", nft.SourceIPv4, nft.DestIPv4
	if o.Local.Is6() {
		guard.Family, key, source, destination = nft.IPv6, "ipv6_addr", nft.SourceIPv6, nft.DestIPv6
	}
	var r nft.Rule
	var byCard, drops []nft.Rule
	for _, card := range wrong.cards {
		byCard = append(byCard, r.IfName(card).In(wrongWayName, source).Jump(wrongWayName))
	}
	// A container's packet leaves with this node's address, so only this node can tell it from a node's frame.
	forwarded := []nft.Rule{r.In(guardName, source).Accept()}
	for _, port := range slices.Sorted(maps.Keys(o.VNIs)) {
		forwarded = append(forwarded, r.Proto(unix.IPPROTO_UDP).DestinationPort(port).In(guardName, destination).Drop())
		for _, vni := range o.VNIs[port] {
			drops = append(drops, r.Proto(unix.IPPROTO_UDP).DestinationPort(port).VNI(vni).Drop())
		}
	}
	toLocal := r.To(netip.PrefixFrom(o.Local, o.Local.BitLen()))
	fromNodes := []nft.Rule{
		r.Proto(unix.IPPROTO_TCP).Accept(), // spares most packets a rule for each network
		toLocal.In(guardName, source).Accept(),
	}
	byDetour := []nft.Rule{
		toLocal.Proto(unix.IPPROTO_TCP).NotSYN().Assured().Remember(detourName, destination),
		r.In(detourName, destination).Return(),
	}
	guard.Maps = []nft.Map{
		{Name: guardName, Key: key, Elements: o.elements(o.Nodes)},
		{Name: wrongWayName, Key: key, Elements: o.elements(wrong.nodes)},
		{Name: detourName, Key: key, Timeout: detourTimeout},
	}
	guard.Chains = []nft.Chain{
		{Name: wrongWayName, Rules: slices.Concat(byDetour, drops)},
		nft.BaseChain(guardName, "filter", nft.Input, 0, slices.Concat(byCard, fromNodes, drops)...),
		nft.BaseChain(guardName+"-forward", "filter", nft.Forward, 0, forwarded...),
	}
	return guard
}

// elements returns the addresses of the data path's family as those of a set.
func (o Overlays) elements(addresses []netip.Addr) (all []nft.Element) {
	for _, a := range slices.Compact(slices.SortedFunc(slices.Values(addresses), netip.Addr.Compare)) {
		if a.BitLen() == o.Local.BitLen() {
			all = append(all, nft.Element{Key: nft.Pack(a)})
		}
	}
	return all
}

// readGuard returns the guard that an earlier process has left. It has to stay until the managers are heard.
func readGuard(c *nft.Conn, table string) nft.Table {
	for _, family := range []nft.Family{nft.IPv4, nft.IPv6} {
		t, _, _ := c.Read(family, table) // a table that cannot be read is replaced, and the next plan has a guard
		t.Maps = slices.DeleteFunc(t.Maps, func(m nft.Map) bool { return !strings.HasPrefix(m.Name, guardName) })
		t.Chains = slices.DeleteFunc(t.Chains, func(c nft.Chain) bool { return !strings.HasPrefix(c.Name, guardName) })
		if len(t.Maps) > 0 && len(t.Chains) > 0 {
			return t
		}
	}
	return nft.Table{}
}

func (g *overlayGuard) addTo(t nft.Table) nft.Table {
	g.mu.Lock()
	defer g.mu.Unlock()
	if t.Family == g.rules.Family {
		t.Maps = append(t.Maps, g.rules.Maps...)
		t.Chains = append(t.Chains, g.rules.Chains...)
	}
	return t
}

// publicNodes returns [Overlays.Public], or nil until the node has a view of the swarm.
func (g *overlayGuard) publicNodes() []netip.Addr {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.overlays == nil {
		return nil
	}
	return g.overlays.Public
}
