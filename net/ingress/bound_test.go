// SPDX-License-Identifier: Apache-2.0

package ingress_test

import (
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"

	"skep/net/endpoint"
	"skep/net/link"
	"skep/net/nft"
	"skep/net/publish"
)

func loopback() netip.Addr { return netip.MustParseAddr("127.0.0.1") }

func (w *world) bind(addresses ...netip.Addr) {
	for i := range w.published {
		w.published[i].Addresses = addresses
	}
	w.set()
}

func reaches(tb testing.TB, from netns, proto string, to netip.AddrPort) {
	tb.Helper()
	if _, _, _, err := get(tb, from, proto, to); err != nil {
		tb.Errorf("%s to %s: %v", proto, to, err)
	}
}

func TestMesh_BoundPortAnswersAtItsAddressesAlone(t *testing.T) {
	w := newWorld(t, 1)
	n, client, floating := w.nodes[0], w.lan.Machine(t), w.nodes[0].second.Next()
	neighbour := n.standalone(t, "neighbour")
	w.publish(8080, "", 0, 80, w.run(n, "a"))
	w.set()
	w.bind(loopback(), n.second, floating)
	n.restart(t)
	w.set()
	if conflicts := n.Conflicts(); len(conflicts) > 0 {
		t.Errorf("conflicts: %v", conflicts)
	}
	n.Within(t, func() error { return addAddress(netip.PrefixFrom(floating, 24)) })
	for _, proto := range protocols() {
		reaches(t, n, proto, at(loopback(), 8080))
		reaches(t, client, proto, at(n.second, 8080))
		reaches(t, client, proto, at(floating, 8080))
		reaches(t, neighbour, proto, at(n.second, 8080))
		refused(t, client, proto, at(n.Address, 8080))
		refused(t, neighbour, proto, at(n.config.BridgeGateway, 8080))
		refused(t, neighbour, proto, at(router, 8080))
	}
	w.bind()
	for _, proto := range protocols() {
		reaches(t, client, proto, at(n.Address, 8080))
	}
}

// routeThrough makes a machine send packets for 127.0.0.1 and for the router to a node.
func routeThrough(n *meshNode) error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	if err = netlink.AddrDel(lo, &netlink.Addr{IPNet: &net.IPNet{IP: loopback().AsSlice(), Mask: net.CIDRMask(8, 32)}}); err != nil {
		return err
	}
	for _, to := range []netip.Addr{loopback(), router} {
		route := &netlink.Route{Dst: &net.IPNet{IP: to.AsSlice(), Mask: net.CIDRMask(32, 32)}, Gw: n.Address.AsSlice()}
		if err = netlink.RouteAdd(route); err != nil {
			return err
		}
	}
	return link.Sysctl("net/ipv4/conf/all/route_localnet", "1")
}

// Port 8080 is in the mesh, and 8200 is the node's own.
func TestMesh_NoRouteLeadsToAPortAtLoopback(t *testing.T) {
	w := newWorld(t, 1)
	n, client := w.nodes[0], w.lan.Machine(t)
	a := w.run(n, "a")
	w.publish(8080, "", 0, 80, a)
	w.bind(loopback())
	own := publish.Endpoint{Address: a.near, Ports: []endpoint.Port{{Protocol: "tcp", HostIP: "127.0.0.1", Host: 8200, Container: 80}}}
	n.Within(t, func() error {
		return onFilter(func(c *nft.Conn) error {
			return c.Replace(publish.Plan(publish.Network{Table: "skep-" + n.config.Scope, Bridge: n.config.Bridge, Subnet: inside}, []publish.Endpoint{own}))
		})
	})
	client.Within(t, func() error { return routeThrough(n) })
	for _, port := range []uint16{8080, 8200} {
		reaches(t, n, "tcp", at(loopback(), port))
		refused(t, client, "tcp", at(loopback(), port))
	}
	refused(t, client, "tcp", at(router, 8080))
}
