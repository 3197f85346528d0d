// SPDX-License-Identifier: Apache-2.0

package attach_test

import (
	"errors"
	"net/netip"
	"os/exec"
	"testing"

	"github.com/moby/moby/api/types/network"

	"skep/net/link"
	"skep/net/link/linktest"
	"skep/store/needs"
)

// script runs shell commands in a namespace.
func script(tb testing.TB, in netns, commands string) {
	tb.Helper()
	in.Within(tb, func() error {
		if out, err := exec.Command("sh", "-ec", commands).CombinedOutput(); err != nil {
			tb.Errorf("%s: %v: %s", commands, err, out)
		}
		return nil
	})
}

func TestForwarding_KeepsAPublicNeighbourFromPrivateAddresses(t *testing.T) {
	for name, c := range map[string]struct {
		forwarded             string
		ownsMachine, wantOpen bool
	}{
		"Skep turns forwarding on": {forwarded: "0"},
		"the OS image":             {forwarded: "1", ownsMachine: true},
		"the machine is a router":  {forwarded: "1", wantOpen: true},
	} {
		t.Run(name, func(t *testing.T) {
			neighbour, inner := linktest.NewHost(t), linktest.NewHost(t)
			nodeAddr, innerAddr, anchor := netip.MustParseAddr("10.9.0.1"), netip.MustParseAddr("10.9.0.2"), netip.MustParseAddr("10.8.0.1")
			script(t, here{}, "ip addr flush cable2; ip addr add 10.9.0.1/24 dev cable2; ip addr add 10.8.0.1/24 dev cable1")
			script(t, inner, "ip addr flush eth0; ip addr add 10.9.0.2/24 dev eth0; ip route replace default via 10.9.0.1")
			if err := link.Sysctl("net/ipv4/ip_forward", c.forwarded); err != nil {
				t.Fatal(err)
			}
			n := newNode(t, "bbbbbb")
			n.config.OwnsMachine = c.ownsMachine
			private := port("tcp", 8081, 80)
			private.HostIP = nodeAddr.String()
			web := n.connect(t, "web", port("tcp", 8080, 80), private)
			n.restart(t) // the next process finds forwarding on
			for name, in := range map[string]netns{"web": web, "inner": inner, "neighbour": neighbour} {
				serve(t, in, name, 80)
			}

			if c.wantOpen {
				mustGet(t, neighbour, "tcp", at(innerAddr, 80), "inner")
			} else {
				blocked(t, neighbour, at(innerAddr, 80))
			}
			blocked(t, neighbour, at(nodeAddr, 8081))
			mustGet(t, neighbour, "tcp", at(neighbour.Gateway, 8080), "web")
			mustGet(t, neighbour, "tcp", at(anchor, 8080), "web") // as a provider delivers a floating IP
			mustGet(t, inner, "tcp", at(nodeAddr, 8081), "web")
			mustGet(t, web, "tcp", at(innerAddr, 80), "inner")
			mustGet(t, web, "tcp", at(neighbour.Address, 80), "neighbour")
			mustGet(t, inner, "tcp", at(neighbour.Address, 80), "neighbour") // as from a VPN or VM that is set up later
			routed := n.connectTo(t, n.create(t, network.CreateRequest{Name: "routed"}, "bridge.gateway_mode_ipv4=routed"), "routed", port("tcp", 0, 80))
			mustGet(t, neighbour, "tcp", at(routed.addr(t), 80), "routed")
		})
	}
}

func TestRepair_RestoresTheRoutesOfBridges(t *testing.T) {
	n := newNode(t, "bbbbbb")
	web := n.connect(t, "web")
	serve(t, web, "web", 80)
	six := n.connectTo(t, n.create(t, network.CreateRequest{Name: "six", EnableIPv6: new(true)}, "bridge.name=skbbbbbb-six"), "six")
	script(t, here{}, "ip -4 route flush table all dev skbbbbbb; ip -6 route flush dev skbbbbbb-six")
	if err := n.Repair(t.Context()); err != nil {
		t.Fatal(err)
	}
	mustGet(t, here{}, "tcp", at(web.addr(t), 80), "web")
	mustGet(t, here{}, "tcp", at(six.addr(t), 80), "six")
}

func TestNetworks_AnInternalBridgeReachesOnlyTheNodesOwnPrograms(t *testing.T) {
	n := newNode(t, "bbbbbb")
	serve(t, n.connect(t, "web", port("tcp", 8080, 80)), "web", 80)
	serve(t, here{}, "node", 81)
	db := n.connectTo(t, n.create(t, network.CreateRequest{Name: "inner", Internal: true}), "db")
	gateway := db.addr(t).Prev()
	mustGet(t, db, "tcp", at(gateway, 81), "node") // as in Docker
	blocked(t, db, at(gateway, 8080))
}

func TestForwarding_IsLimitedOnIPv6Too(t *testing.T) {
	neighbour, inner := linktest.NewHost(t), linktest.NewHost(t)
	script(t, here{}, `ip addr add 2001:db8::1/64 dev cable1 nodad; ip addr add fd09::1/64 dev cable2 nodad
		echo 0 >/proc/sys/net/ipv6/conf/all/forwarding`)
	script(t, neighbour, "ip addr add 2001:db8::2/64 dev eth0 nodad; ip route add default via 2001:db8::1")
	script(t, inner, "ip addr add fd09::2/64 dev eth0 nodad; ip route add default via fd09::1")
	serve(t, inner, "inner", 80)
	serve(t, neighbour, "neighbour", 80)
	n := newNode(t, "bbbbbb")
	six := n.create(t, network.CreateRequest{Name: "six", EnableIPv6: new(true)})
	blocked(t, neighbour, "[fd09::2]:80") // before any repair
	// Forwarding stays on after the network that needed it is gone.
	if err := errors.Join(n.RemoveNetwork(t.Context(), six.Network), n.Repair(t.Context())); err != nil {
		t.Fatal(err)
	}
	mustGet(t, inner, "tcp", "[2001:db8::2]:80", "neighbour")
	blocked(t, neighbour, "[fd09::2]:80")
}

func TestForwarding_EndsWithTheNodeThatHasTurnedItOn(t *testing.T) {
	needs.Modules(t)
	for name, c := range map[string]struct {
		before, meanwhile string
		staysOn           bool
	}{
		"it was off":            {before: "0", meanwhile: "true"},
		"it was on":             {before: "1", meanwhile: "true", staysOn: true},
		"Docker has come since": {before: "0", meanwhile: "ip link add docker0 type bridge", staysOn: true},
	} {
		script(t, here{}, "echo "+c.before+" >/proc/sys/net/ipv4/ip_forward")
		t.Run(name, func(t *testing.T) {
			newNode(t, "bbbbbb") // destroyed at the end
			script(t, here{}, c.meanwhile)
		})
		if isOn := link.SysctlIsOne("net/ipv4/ip_forward"); isOn != c.staysOn {
			t.Errorf("%s: forwarding is on: %t", name, isOn)
		}
		script(t, here{}, "ip link del docker0 2>/dev/null || true")
	}
}
