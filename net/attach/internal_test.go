// SPDX-License-Identifier: Apache-2.0

package attach_test

import (
	"net/netip"
	"testing"

	"skep/net/endpoint"
	"skep/net/link/linktest"
)

func TestConnect_AnInternalEndpointOnlyReplies(t *testing.T) {
	n, outside := newNode(t, "bbbbbb"), linktest.NewHost(t)
	neighbour := n.connect(t, "neighbour")
	e := endpoint.Endpoint{
		ID: "a", Internal: true, Ports: []endpoint.Port{port("tcp", 8080, 80), port("udp", 8080, 80)},
		Overlays: []endpoint.Overlay{{Network: "net1", Task: "t1", Addresses: []netip.Prefix{netip.MustParsePrefix("10.0.1.2/24")}}},
	}
	made, err := n.Connect(t.Context(), e)
	if err != nil {
		t.Fatal(err)
	}
	inner := box{made}
	for name, in := range map[string]netns{"inner": inner, "outside": outside, "neighbour": neighbour, "node": here{}} {
		serve(t, in, name, 80)
	}
	others := map[string]netip.Addr{"outside": outside.Address, "neighbour": neighbour.addr(t), "node": outside.Gateway}
	onlyReplies := func() {
		t.Helper()
		mustGet(t, outside, "tcp", at(outside.Gateway, 8080), "inner")
		mustGet(t, outside, "udp", at(outside.Gateway, 8080), "inner")
		for name, to := range others {
			refused(t, inner, at(to, 80))
			if _, _, udpErr := get(t, inner, "udp", at(to, 80)); udpErr == nil {
				t.Errorf("%s answers on UDP", name)
			}
		}
	}
	setInternal := func(internal bool) { // as when it joins or leaves another network
		e.Internal = internal
		if _, err = n.Amend(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	onlyReplies()
	setInternal(false)
	for name, to := range others {
		mustGet(t, inner, "tcp", at(to, 80), name)
	}
	setInternal(true)
	onlyReplies()
}
