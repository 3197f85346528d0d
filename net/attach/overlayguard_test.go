// SPDX-License-Identifier: Apache-2.0

package attach_test

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"testing"
	"time"

	"skep/net/attach"
	"skep/net/link"
	"skep/net/link/linktest"
	"skep/store/needs"
)

// arrives reports whether a VXLAN packet of network 7 gets to a socket. One of another network follows it, and must arrive.
func arrives(t *testing.T, from, to netip.Addr) bool {
	t.Helper()
	return arrivesBy(t, dialFrom(t, "/proc/thread-self/ns/net", from, to))
}

func dialFrom(t *testing.T, namespace string, from, to netip.Addr) (sender net.Conn) {
	t.Helper()
	if err := link.Within(namespace, func() (err error) {
		sender, err = net.DialUDP("udp", &net.UDPAddr{IP: from.AsSlice()}, &net.UDPAddr{IP: to.AsSlice(), Port: 4789})
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return sender
}

func arrivesBy(t *testing.T, sender net.Conn) bool {
	t.Helper()
	socket, err := net.ListenUDP("udp", &net.UDPAddr{Port: 4789})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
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

func TestGuardOverlays_TakesNoFramesAtTheWrongCard(t *testing.T) {
	needs.Program(t, "ip")
	for family, addresses := range map[string][4]string{
		"IPv4": {"10.9.0.1", "10.9.0.2", "203.0.113.1", "/24"},
		"IPv6": {"fd09::1", "fd09::2", "2001:db8::1", "/64 nodad"},
	} {
		t.Run(family, func(t *testing.T) {
			own, node := netip.MustParseAddr(addresses[0]), netip.MustParseAddr(addresses[1])
			n, peer := newNode(t, "90a4d2"), linktest.NewHost(t)
			sh := func(script string) {
				t.Helper()
				names := fmt.Sprintf(`own=%s node=%s public=%s bits='%s' ns=%s; there() { nsenter --net=$ns "$@"; }; `, own, node, addresses[2], addresses[3], peer.Path)
				if out, err := exec.Command("sh", "-ec", names+script).CombinedOutput(); err != nil {
					t.Fatalf("%s: %v: %s", script, err, out)
				}
			}
			sh(`for card in private public vpn; do
				ip link add $card address 02:00:00:00:00:01 type veth peer name $card address 02:00:00:00:00:02 netns $ns
				ip link set $card up; there ip link set $card up
				ip neigh add $node lladdr 02:00:00:00:00:02 dev $card; there ip neigh add $own lladdr 02:00:00:00:00:01 dev $card
				for on in env there; do echo 0 | $on tee /proc/sys/net/ipv4/conf/all/rp_filter /proc/sys/net/ipv4/conf/$card/rp_filter; done
			done
			ip addr add $own$bits dev private; ip addr add $public$bits dev public; there ip addr add $node$bits dev private`)
			defer sh("for card in private public vpn; do ip link del $card; done")
			check := func(when, card string, want bool) {
				t.Helper()
				sh("there ip route replace $own dev " + card)
				if err := n.Repair(t.Context()); err != nil {
					t.Fatal(err)
				}
				if got := arrivesBy(t, dialFrom(t, peer.Path, node, own)); got != want {
					t.Errorf("%s, a frame at card %s arrives: %t", when, card, got)
				}
			}
			if err := n.GuardOverlays(t.Context(), attach.Overlays{Local: own, Nodes: []netip.Addr{own, node}, VNIs: map[uint16][]uint32{4789: {7}}}); err != nil {
				t.Fatal(err)
			}
			check("at first", "private", true)
			check("at first", "vpn", true)
			check("at first", "public", false)
			sh("ip route add $node dev public")
			check("with a route by it", "public", true)
			sh("ip route del $node dev public")
			check("without that route", "public", false)
			n.restart(t)
			check("after a restart", "public", false)

			server, err := net.Listen("tcp", netip.AddrPortFrom(own, 0).String())
			if err != nil {
				t.Fatal(err)
			}
			defer server.Close()
			peer.Within(t, func() error {
				c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: node.AsSlice()}, Timeout: time.Minute}).Dial("tcp", server.Addr().String())
				if err != nil {
					return err
				}
				return c.Close()
			})
			check("once the node has connected that way", "public", true)
		})
	}
}

func TestGuardOverlays_ForwardsNoContainersFrames(t *testing.T) {
	needs.Program(t, "ip")
	n, inside, peer := newNode(t, "90a4d3"), linktest.NewHost(t), linktest.NewHost(t)
	script := fmt.Sprintf(`plug() {
		ip link add to$1 type veth peer name eth9 netns $2; ip addr add 10.$1.0.1/24 dev to$1; ip link set to$1 up
		nsenter --net=$2 sh -ec "ip addr add 10.$1.0.2/24 dev eth9; ip addr add 10.$1.0.3/24 dev eth9; ip link set eth9 up; ip route replace default via 10.$1.0.1"
	}; plug 8 %s; plug 9 %s`, inside.Path, peer.Path)
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	defer func() { _ = exec.Command("sh", "-c", "ip link del to8; ip link del to9").Run() }()
	var socket *net.UDPConn
	peer.Within(t, func() (err error) {
		socket, err = net.ListenUDP("udp", &net.UDPAddr{Port: 4789})
		return err
	})
	defer socket.Close()
	container, node := netip.MustParseAddr("10.8.0.2"), netip.MustParseAddr("10.9.0.2")
	routedNode := container.Next()
	o := attach.Overlays{Local: node.Prev(), Nodes: []netip.Addr{node, routedNode}, VNIs: map[uint16][]uint32{4789: {7}}}
	if err := n.GuardOverlays(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	for _, from := range []netip.Addr{container, routedNode} {
		sender := dialFrom(t, inside.Path, from, node)
		if _, err := sender.Write([]byte{8, 0, 0, 0, 0, 0, 9, 0}); err != nil {
			t.Fatal(err)
		}
		sender.Close()
	}
	_ = socket.SetDeadline(time.Now().Add(time.Minute))
	if _, from, err := socket.ReadFromUDPAddrPort(make([]byte, 8)); err != nil || from.Addr().Unmap() != routedNode {
		t.Errorf("the first frame is from %v: %v", from, err)
	}
}
