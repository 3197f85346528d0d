// SPDX-License-Identifier: Apache-2.0

package ingress_test

import (
	"errors"
	"net"
	"net/netip"
	"testing"

	"skep/net/nft"
)

// The machines of these tests have addresses in 198.18.0.0/15, which is not private.
func TestMesh_APrivatePortAdmitsNoStranger(t *testing.T) {
	w := newWorld(t, 1)
	n, stranger, friend := w.nodes[0], w.lan.Machine(t), w.lan.Machine(t)
	vpn, public6 := netip.MustParseAddr("100.64.0.1"), netip.MustParseAddr("2001:db8::1")
	var relay net.Listener // as the proxy has one
	n.Within(t, func() (err error) {
		relay, err = net.Listen("tcp6", "[::]:8080")
		return errors.Join(err, addAddress(netip.PrefixFrom(vpn, 24)), addAddress(netip.PrefixFrom(public6, 64)))
	})
	defer relay.Close()
	friend.Within(t, func() error { return addAddress(netip.PrefixFrom(vpn.Next(), 24)) })
	stranger.Within(t, func() error { return addAddress(netip.PrefixFrom(public6.Next(), 64)) })
	relays := func(from netns, to netip.Addr) {
		t.Helper()
		c, err := dial(t, from, netip.AddrPort{}, "tcp", at(to, 8080))
		if err != nil {
			t.Fatal(err)
		}
		_ = c.Close()
	}
	w.publish(8080, "", 0, 80, w.run(n, "a"))
	setPrivate := func(private bool) {
		for i, p := range w.published {
			w.published[i].Private = private && p.Protocol == "tcp"
		}
		w.set()
	}

	setPrivate(true)
	n.restart(t)
	w.set()
	n.Within(t, func() error { // as the restart of a firewall does
		err := onFilter(func(c *nft.Conn) error { return c.Delete(nft.IPv6, "skep-mesh-"+n.config.Scope) })
		if repaired, checkErr := n.Check(t.Context()); repaired != 1 || checkErr != nil {
			t.Errorf("%d repairs, %v", repaired, checkErr)
		}
		return err
	})
	refused(t, stranger, "tcp", at(n.Address, 8080))
	if c, err := dialWithin(t, stranger, netip.AddrPort{}, "tcp", at(public6, 8080), silence); err == nil {
		_ = c.Close()
		t.Error("a stranger has connected on IPv6")
	}
	reaches(t, friend, "tcp", at(vpn, 8080))
	reaches(t, n, "tcp", at(n.Address, 8080))
	reaches(t, n, "tcp", at(loopback(), 8080))
	relays(friend, n.Address6)
	relays(n, public6)

	setPrivate(false)
	reaches(t, stranger, "tcp", at(n.Address, 8080))
	relays(stranger, public6)
}
