// SPDX-License-Identifier: Apache-2.0

package attach_test

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/network"
)

func TestOnlyIPv6_LetsContainersOutAndNobodyIn(t *testing.T) {
	n, onlyIPv6 := newNode(t, "bbbbbb"), false
	n.config.OnlyIPv6 = func() bool { return onlyIPv6 }
	n.restart(t)
	far := n.connectTo(t, n.create(t, network.CreateRequest{Name: "far", EnableIPv6: new(true)}, "bridge.gateway_mode_ipv6=nat-unprotected"), "far")
	server, machine := at(far.Devices[0].Addresses[1].Addr(), 80), far.Devices[0].Gateways[1]
	early := n.connect(t, "early")
	blocked(t, early, server)

	onlyIPv6 = true
	web := n.connect(t, "web", onBoth("tcp", 8080))
	if seen := mustGet(t, web, "udp", server, "far"); seen != machine {
		t.Errorf("the server sees %s, want %s", seen, machine)
	}

	onlyIPv6 = false // the route is away just when the node restarts
	n.restart(t)
	mustGet(t, web, "tcp", server, "far")
	if err := n.Repair(t.Context()); err != nil {
		t.Fatal(err)
	}
	mustGet(t, early, "tcp", server, "far")

	serve(t, web, "web", 80)
	serve(t, here{}, "node", 8099)
	inside := at(mustGet(t, web, "tcp", at(machine, 8099), "node"), 80)
	mustGet(t, here{}, "tcp", inside, "web")
	blocked(t, far, inside)
	refused(t, far, at(machine, 8080))

	n.connectTo(t, n.create(t, network.CreateRequest{Name: "old"}), "stuck")
	if got := n.WithoutIPv6(); !slices.Equal(got, []string{"old"}) {
		t.Errorf("networks without a way out: %v", got)
	}
}
