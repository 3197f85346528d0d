// SPDX-License-Identifier: Apache-2.0

package attach_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"

	"skep/net/endpoint"
	"skep/net/link"
	"skep/net/link/linktest"
)

// create makes a network with options, each key=value without "com.docker.network.".
func (n *node) create(tb testing.TB, req network.CreateRequest, options ...string) endpoint.Local {
	tb.Helper()
	req.Options = map[string]string{}
	for _, o := range options {
		key, value, _ := strings.Cut(o, "=")
		req.Options["com.docker.network."+key] = value
	}
	id, err := n.CreateNetwork(tb.Context(), req)
	if err != nil {
		tb.Fatal(err)
	}
	return endpoint.Local{Network: id, Name: req.Name, Internal: req.Internal}
}

// connectTo connects a container that serves on port 80. Its Address is its last one.
func (n *node) connectTo(tb testing.TB, l endpoint.Local, id string, ports ...endpoint.Port) box {
	tb.Helper()
	at, err := n.Connect(tb.Context(), endpoint.Endpoint{ID: id, Network: endpoint.OnlyLocals, Locals: []endpoint.Local{l}, Ports: ports})
	if err != nil {
		tb.Fatal(err)
	}
	addrs := at.Devices[0].Addresses
	at.Address = addrs[len(addrs)-1].String()
	serve(tb, box{at}, id, 80)
	return box{at}
}

func TestNetworks_AreIsolatedButForPublishedPorts(t *testing.T) {
	n, outside := newNode(t, "bbbbbb"), linktest.NewHost(t)
	serve(t, outside, "outside", 80)
	front := n.create(t, network.CreateRequest{Name: "front"})
	inner := n.create(t, network.CreateRequest{Name: "inner", Internal: true})
	apart := n.create(t, network.CreateRequest{Name: "apart"}, "bridge.enable_icc=false")
	web, db, one := n.connectTo(t, front, "web", port("tcp", 8080, 80)), n.connectTo(t, inner, "db"), n.connectTo(t, apart, "one")

	mustGet(t, n.connectTo(t, front, "peer"), "tcp", at(web.addr(t), 80), "web")
	mustGet(t, n.connectTo(t, inner, "app"), "tcp", at(db.addr(t), 80), "db")
	for _, from := range []netns{outside, one, web} {
		mustGet(t, from, "tcp", at(outside.Gateway, 8080), "web")
	}
	if seen := mustGet(t, web, "tcp", at(outside.Address, 80), "outside"); seen != outside.Gateway {
		t.Errorf("another machine sees %s", seen)
	}
	blocked(t, one, at(web.addr(t), 80))
	blocked(t, n.connectTo(t, apart, "two"), at(one.addr(t), 80))
	// A route does not help a container on an internal network.
	db.Within(t, func() error { return link.SetDefaultRoute("eth0", db.addr(t).Prev()) })
	blocked(t, db, at(outside.Gateway, 8080))
}

func TestNetworks_GatewayModes(t *testing.T) {
	n, outside := newNode(t, "bbbbbb"), linktest.NewHost(t)
	serve(t, outside, "outside", 80)
	routed := n.connectTo(t, n.create(t, network.CreateRequest{Name: "routed"}, "bridge.gateway_mode_ipv4=routed"), "routed", port("tcp", 0, 80))
	open := n.connectTo(t, n.create(t, network.CreateRequest{Name: "open"}, "bridge.gateway_mode_ipv4=nat-unprotected", "host_ipv4=172.17.0.1"), "open")
	serve(t, routed, "unpublished", 81)
	for want, b := range map[netip.Addr]box{routed.addr(t): routed, n.Bridge().Gateway: open} {
		mustGet(t, outside, "tcp", at(b.addr(t), 80), b.ID)
		if seen := mustGet(t, b, "tcp", at(outside.Address, 80), "outside"); seen != want {
			t.Errorf("%s is seen as %s, want %s", b.ID, seen, want)
		}
	}
	blocked(t, outside, at(routed.addr(t), 81))
}

func TestNetworks_OfIPv6AreMasqueradedAndIsolated(t *testing.T) {
	n := newNode(t, "bbbbbb")
	var log bytes.Buffer
	n.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
	closed := n.connectTo(t, n.create(t, network.CreateRequest{Name: "closed", EnableIPv6: new(true), EnableIPv4: new(false)}), "closed")
	open := n.connectTo(t, n.create(t, network.CreateRequest{Name: "open", EnableIPv6: new(true)},
		"bridge.gateway_mode_ipv6=nat-unprotected", "host_ipv6="+closed.Devices[0].Gateways[0].String()), "open")
	n.restart(t)
	if seen := mustGet(t, closed, "tcp", at(open.addr(t), 80), "open"); seen != open.Devices[0].Gateways[1] {
		t.Errorf("it is seen as %s", seen)
	}
	blocked(t, open, at(closed.addr(t), 80))
	if err := n.Repair(t.Context()); err != nil || log.Len() > 0 {
		t.Errorf("repaired what was right: %v, %s", err, &log)
	}
}

func TestNetworks_OfTwoAddresses(t *testing.T) {
	n, outside := newNode(t, "bbbbbb"), linktest.NewHost(t)
	request := func(name, subnet string) network.CreateRequest {
		return network.CreateRequest{Name: name, IPAM: &network.IPAM{Config: []network.IPAMConfig{{Subnet: netip.MustParsePrefix(subnet)}}}}
	}
	single := n.create(t, request("single", "10.9.0.0/31"))
	pair := n.create(t, request("pair", "10.9.0.2/31"), "bridge.inhibit_ipv4=true")
	n.connectTo(t, single, "web", port("tcp", 8080, 80))
	one, two := n.connectTo(t, pair, "one"), n.connectTo(t, pair, "two")
	n.restart(t)
	mustGet(t, here{}, "tcp", "10.9.0.1:80", "web")
	mustGet(t, outside, "tcp", at(outside.Gateway, 8080), "web")
	mustGet(t, one, "tcp", "10.9.0.3:80", "two")
	mustGet(t, two, "tcp", "10.9.0.2:80", "one")
	for _, l := range []endpoint.Local{single, pair} {
		_, err := n.Connect(t.Context(), endpoint.Endpoint{ID: "more", Network: endpoint.OnlyLocals, Locals: []endpoint.Local{l}})
		if !errdefs.IsResourceExhausted(err) {
			t.Errorf("one more on %s: %v", l.Name, err)
		}
	}
}

func TestNetworks_GetTheirBridgeBack(t *testing.T) {
	n := newNode(t, "bbbbbb")
	front := n.create(t, network.CreateRequest{Name: "front"}, "bridge.name=front0")
	web := n.connectTo(t, front, "web")
	for _, mend := range []func() error{func() error { n.restart(t); return nil }, func() error { return n.Repair(t.Context()) }} {
		if err := errors.Join(link.RemoveDevice("front0"), mend()); err != nil {
			t.Fatal(err)
		}
		mustGet(t, here{}, "tcp", at(web.addr(t), 80), "web")
	}
	if err := n.RemoveNetwork(t.Context(), front.Network); !errdefs.IsPermissionDenied(err) {
		t.Errorf("removed while in use: %v", err)
	}
	taken := network.CreateRequest{Name: "other", Options: map[string]string{"com.docker.network.bridge.name": "lo"}}
	if _, err := n.CreateNetwork(t.Context(), taken); !errdefs.IsConflict(err) {
		t.Errorf("with the name of another device: %v", err)
	}
}

func TestAmend_ThatFailsChangesNothing(t *testing.T) {
	n := newNode(t, "bbbbbb")
	front, back := n.create(t, network.CreateRequest{Name: "front"}), n.create(t, network.CreateRequest{Name: "back"})
	n.connectTo(t, front, "web", port("tcp", 8080, 80))
	back.Sysctls = []string{"net.ipv4.conf.IFNAME.nothing=1"}
	if _, err := n.Amend(t.Context(), endpoint.Endpoint{ID: "web", Locals: []endpoint.Local{back}}); !errdefs.IsInvalidArgument(err) {
		t.Errorf("got %v", err)
	}
	mustGet(t, here{}, "tcp", "127.0.0.1:8080", "web")
	if err := n.RemoveNetwork(t.Context(), back.Network); err != nil || len(devices(t, "vbbbbbb")) != 1 {
		t.Errorf("got %v and the devices %v", err, devices(t, "vbbbbbb"))
	}
}

// A stored record may have no list of devices.
func TestRestart_ReadsARecordWithoutDevices(t *testing.T) {
	n := newNode(t, "bbbbbb")
	web := n.connect(t, "web", port("tcp", 8080, 80))
	serve(t, web, "web", 80)
	file := filepath.Join(n.config.RunDir, "attach", "web.json")
	text, err := os.ReadFile(file)
	if err = errors.Join(err, os.WriteFile(file, bytes.Replace(text, []byte(`"Devices"`), []byte(`"Unknown"`), 1), 0o600)); err != nil {
		t.Fatal(err)
	}
	n.restart(t)
	if got, _ := n.Attachment("web"); fmt.Sprint(got.Devices) != fmt.Sprint(web.Devices) {
		t.Errorf("got %v, want %v", got.Devices, web.Devices)
	}
	mustGet(t, here{}, "tcp", "127.0.0.1:8080", "web")
}
