// SPDX-License-Identifier: Apache-2.0

package ingress_test

import (
	"net/netip"
	"testing"

	"skep/net/ingress"
)

func TestMesh_LeadsToASocketAtAnotherAddress(t *testing.T) {
	w := newWorld(t, 2)
	client, a := w.lan.Machine(t), w.attachedContainer(w.nodes[0], "a")
	a.join(t, both(0, 80)...)
	a.serveAt(t, at(a.near, 80).String())
	w.publish(8080, "", 0, 80, a)
	w.set()
	refused(t, client, "tcp", at(w.nodes[0].Address, 8080))
	for _, udp := range []bool{false, true, true} {
		if err := a.node.LeadTo(t.Context(), a.path, udp, at(a.near, 80)); err != nil {
			t.Fatal(err)
		}
	}
	check := func() {
		t.Helper()
		for _, proto := range protocols() {
			for _, n := range w.nodes {
				answers(t, client, proto, at(n.Address, 8080), itself, "a")
			}
			answers(t, a.node, proto, at(netip.MustParseAddr("127.0.0.1"), 8080), only(ingress.RouterAddress(a.node.slot)), "a")
			answers(t, a, proto, at(a.address, 80), itself, "a")
			answers(t, a.node.standalone(t, "neighbour"), proto, at(a.near, 80), itself, "a")
		}
	}
	check()
	a.node.restart(t)
	w.set()
	a.join(t, both(0, 80)...)
	check()
	a.node.Within(t, func() error {
		repaired, err := a.node.Check(t.Context())
		if repaired > 0 {
			t.Errorf("%d repairs of what is right", repaired)
		}
		return err
	})
}
