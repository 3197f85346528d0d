// SPDX-License-Identifier: Apache-2.0

package attach_test

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"syscall"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"

	"skep/net/endpoint"
)

func onBoth(proto network.IPProtocol, host uint16) endpoint.Port {
	return endpoint.Port{Protocol: proto, Host: host, Container: 80, AlsoIPv6: true}
}

// withIPv6 returns a node, a network with both families, and a client on another network, on which
// the node has the returned address.
func withIPv6(t *testing.T) (n *node, dual endpoint.Local, client box, address netip.Addr) {
	t.Helper()
	n = newNode(t, "bbbbbb")
	client = n.connectTo(t, n.create(t, network.CreateRequest{Name: "far", EnableIPv6: new(true)}), "client")
	return n, n.create(t, network.CreateRequest{Name: "dual", EnableIPv6: new(true)}), client, client.Devices[0].Gateways[1]
}

func refused(t *testing.T, from netns, to string) {
	t.Helper()
	if _, _, err := get(t, from, "tcp", to); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("%s: got %v, want a refusal", to, err)
	}
}

func TestPublish6_ReachesTheContainerFromEverywhere(t *testing.T) {
	n, dual, client, address := withIPv6(t)
	var log bytes.Buffer
	n.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
	web := n.connectTo(t, dual, "web", onBoth("tcp", 8080), onBoth("udp", 8080), onBoth("tcp", 0),
		endpoint.Port{Protocol: "tcp", HostIP: address.String(), Host: 8081, Container: 80})
	peer := n.connectTo(t, dual, "peer")
	n.restart(t)
	for _, from := range []netns{client, here{}, peer, web} {
		mustGet(t, from, "tcp", at(address, 8080), "web")
		mustGet(t, from, "udp", at(address, 8080), "web")
	}
	mustGet(t, client, "tcp", at(address, int(web.Ports[2].Host)), "web")
	mustGet(t, client, "tcp", at(address, 8081), "web")
	refused(t, here{}, at(web.Devices[0].Gateways[1], 8081))
	refused(t, here{}, "127.0.0.1:8081")
	refused(t, here{}, "[::1]:8080")
	if _, err := net.Listen("tcp6", "[::]:8080"); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("another program that listens on the port: %v", err)
	}
	if err := n.Repair(t.Context()); err != nil || log.Len() > 0 {
		t.Errorf("repaired what was right: %v, %s", err, &log)
	}
	if err := n.Disconnect(t.Context(), "web"); err != nil {
		t.Fatal(err)
	}
	refused(t, client, at(address, 8081))
	if next := n.connectTo(t, dual, "next", onBoth("tcp", 8080)); len(next.Ports6) != 1 {
		t.Error("the port is still taken")
	}
}

func TestPublish6_OpensOnlyWhatWasAskedFor(t *testing.T) {
	n, dual, client, address := withIPv6(t)
	n.connectTo(t, dual, "four", port("tcp", 8080, 80))
	refused(t, client, at(address, 8080))
	private := n.create(t, network.CreateRequest{Name: "private", EnableIPv6: new(true)}, "bridge.host_binding_ipv4=127.0.0.1")
	n.connectTo(t, private, "local", onBoth("tcp", 8081))
	refused(t, client, at(address, 8081))
}

func TestPublish6_FailsOnlyAtANamedAddress(t *testing.T) {
	n, dual, _, address := withIPv6(t)
	other, err := net.Listen("tcp6", "[::]:8080")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if web := n.connectTo(t, dual, "web", onBoth("tcp", 8080)); len(web.Ports6) > 0 {
		t.Errorf("took %v from another program", web.Ports6)
	}
	mustGet(t, here{}, "tcp", "127.0.0.1:8080", "web")
	if plain := n.connect(t, "plain", onBoth("tcp", 8081)); len(plain.Ports) != 1 || len(plain.Ports6) > 0 {
		t.Errorf("without IPv6 it publishes %v", plain.Published())
	}
	ports := []endpoint.Port{port("tcp", 8082, 80), {Protocol: "tcp", HostIP: address.String(), Host: 8080, Container: 80}}
	if _, err = n.Connect(t.Context(), endpoint.Endpoint{ID: "x", Network: endpoint.OnlyLocals, Locals: []endpoint.Local{dual}, Ports: ports}); !errdefs.IsConflict(err) {
		t.Errorf("a port that is taken: %v", err)
	}
	if _, err = n.Connect(t.Context(), endpoint.Endpoint{ID: "x", Ports: ports}); !errdefs.IsNotImplemented(err) {
		t.Errorf("a container without IPv6: %v", err)
	}
}

func TestPublish6_FollowsTheNetworks(t *testing.T) {
	n, dual, client, address := withIPv6(t)
	four := n.create(t, network.CreateRequest{Name: "four"})
	six := n.create(t, network.CreateRequest{Name: "six", EnableIPv6: new(true), EnableIPv4: new(false)})
	n.connectTo(t, four, "web", onBoth("tcp", 8080))
	move := func(to ...endpoint.Local) {
		t.Helper()
		if _, err := n.Amend(t.Context(), endpoint.Endpoint{ID: "web", Locals: to}); err != nil {
			t.Fatal(err)
		}
	}
	move(four, dual)
	mustGet(t, client, "tcp", at(address, 8080), "web")
	move(four)
	refused(t, client, at(address, 8080))
	move(six)
	mustGet(t, client, "tcp", at(address, 8080), "web")
}
