// SPDX-License-Identifier: Apache-2.0

package attach_test

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"skep/net/attach"
)

// arrives reports whether a VXLAN packet of network 7 gets to a socket. One of another network follows it, and must arrive.
func arrives(t *testing.T, from, to netip.Addr) bool {
	t.Helper()
	socket, err := net.ListenUDP("udp", &net.UDPAddr{Port: 4789})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	sender, err := net.DialUDP("udp", &net.UDPAddr{IP: from.AsSlice()}, &net.UDPAddr{IP: to.AsSlice(), Port: 4789})
	if err != nil {
		t.Fatal(err)
	}
	defer sender.Close()
	for _, vni := range []byte{7, 8} {
		if _, err = sender.Write([]byte{8, 0, 0, 0, 0, 0, vni, 0}); err != nil {
			t.Fatal(err)
		}
	}
	first := make([]byte, 8)
	_ = socket.SetDeadline(time.Now().Add(time.Minute))
	if _, err = socket.Read(first); err != nil {
		t.Fatal(err)
	}
	return first[6] == 7
}

func TestGuardOverlays_TakesFramesOnlyFromNodes(t *testing.T) {
	n := newNode(t, "90a4d1")
	own, node, other, own6 := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.3"), netip.IPv6Loopback()
	guard := func(local netip.Addr, nodes ...netip.Addr) {
		t.Helper()
		if err := n.GuardOverlays(t.Context(), attach.Overlays{Local: local, Nodes: nodes, VNIs: map[uint16][]uint32{4789: {7}}}); err != nil {
			t.Fatal(err)
		}
	}
	guard(own, node)
	for _, when := range []string{"at first", "after a restart"} {
		if !arrives(t, node, own) {
			t.Errorf("%s a node's frame is dropped", when)
		}
		if arrives(t, other, own) || arrives(t, node, other) {
			t.Errorf("%s a frame from a stranger, or to another address, arrives", when)
		}
		n.restart(t)
	}
	guard(own, other)
	if !arrives(t, other, own) || arrives(t, node, own) {
		t.Error("the guard does not follow the nodes")
	}
	guard(own6)
	if arrives(t, own6, own6) {
		t.Error("a stranger's frame arrives over IPv6")
	}
	guard(own6, own6)
	if !arrives(t, own6, own6) {
		t.Error("a node's frame is dropped over IPv6")
	}
}
