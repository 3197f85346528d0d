// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"skep/net/link"
	"skep/store/tunnel"
)

// wrongWay describes frames whose source address must be forged: they name one of the nodes, and arrive at one of the cards.
type wrongWay struct {
	cards []string
	nodes []netip.Addr
}

// findWrongWay returns the public cards, and the nodes that none of them leads to.
//
// It names the wrong cards and not the right one, because among private cards, bonds and VPNs a frame may well come
// another way than its answer goes. It reads the routes itself, because the kernel's check of the reverse path needs a
// module, and would also judge those.
func findWrongWay(o Overlays) (w wrongWay, err error) {
	if len(o.VNIs) == 0 {
		return w, nil
	}
	assigned, err := link.AllAssigned()
	if err != nil {
		return w, err
	}
	var indexes []int
	for _, a := range assigned {
		// Any node may send to a card in the subnet of the data path address, whatever this node's routes say.
		onDataPath := func(b link.Assigned) bool { return b.Device.Index == a.Device.Index && b.Prefix.Contains(o.Local) }
		own := a.Prefix.Addr()
		if tunnel.IsPublic(own) && own.Is4() == o.Local.Is4() && !slices.Contains(indexes, a.Device.Index) && !slices.ContainsFunc(assigned, onDataPath) {
			indexes = append(indexes, a.Device.Index)
			w.cards = append(w.cards, a.Device.Name)
		}
	}
	if len(indexes) == 0 {
		return w, nil
	}
	for _, node := range o.Nodes {
		overInternet := tunnel.IsPublic(node) && tunnel.IsPublic(o.Local) // which delivers by any uplink
		if !overInternet && !mayLeaveBy(indexes, o.Local, node) {
			w.nodes = append(w.nodes, node)
		}
	}
	return w, nil
}

// mayLeaveBy reports whether the route between two addresses uses one of some devices, or is not known.
func mayLeaveBy(devices []int, from, to netip.Addr) bool {
	routes, err := netlink.RouteGetWithOptions(to.AsSlice(), &netlink.RouteGetOptions{SrcAddr: from.AsSlice(), FIBMatch: true})
	if err != nil || len(routes) == 0 {
		return true
	}
	return slices.Contains(devices, routes[0].LinkIndex) ||
		slices.ContainsFunc(routes[0].MultiPath, func(hop *netlink.NexthopInfo) bool { return slices.Contains(devices, hop.LinkIndex) })
}
