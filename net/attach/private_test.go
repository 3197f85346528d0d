// SPDX-License-Identifier: Apache-2.0

package attach_test

import (
	"bytes"
	"log/slog"
	"net/netip"
	"testing"

	"github.com/moby/moby/api/types/network"

	"skep/net/attach"
)

func TestPublish_APrivatePortAdmitsNoStranger(t *testing.T) {
	n, dual, friend, _ := withIPv6(t)
	var log bytes.Buffer
	n.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
	// The containers on this network arrive with public addresses, as machines on the internet do.
	internet := n.create(t, network.CreateRequest{Name: "internet", EnableIPv6: new(true), IPAM: &network.IPAM{Config: []network.IPAMConfig{
		{Subnet: netip.MustParsePrefix("203.0.113.0/24")}, {Subnet: netip.MustParsePrefix("2001:db8::/64")},
	}}})
	stranger, peer := n.connectTo(t, internet, "stranger"), n.connectTo(t, internet, "peer")
	private := onBoth("tcp", 5432)
	private.Private = true
	n.connectTo(t, dual, "db", private)
	n.connectTo(t, dual, "web", onBoth("tcp", 8080))
	n.restart(t)
	nodes := []netip.Addr{peer.Devices[0].Addresses[0].Addr(), peer.Devices[0].Addresses[1].Addr()}
	if err := n.GuardOverlays(t.Context(), attach.Overlays{Public: nodes}); err != nil {
		t.Fatal(err)
	}
	for family, public := range stranger.Devices[0].Gateways {
		mustGet(t, stranger, "tcp", at(public, 8080), "web")
		blocked(t, stranger, at(public, 5432))
		mustGet(t, peer, "tcp", at(public, 5432), "db")
		mustGet(t, here{}, "tcp", at(public, 5432), "db")
		mustGet(t, friend, "tcp", at(friend.Devices[0].Gateways[family], 5432), "db")
	}
	mustGet(t, here{}, "tcp", "127.0.0.1:5432", "db")
	if err := n.Repair(t.Context()); err != nil || log.Len() > 0 {
		t.Errorf("repaired what was right: %v, %s", err, &log)
	}
}
