// SPDX-License-Identifier: Apache-2.0

package balance_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"skep/net/balance"
	"skep/net/kernel"
	"skep/net/link/umltest"
	"skep/net/link/vmtest"
	"skep/store/needs"
)

// The suite tests what holds in every mode. It runs in each mode that the kernel has.
func TestSuite(t *testing.T) {
	needs.Slow(t)
	for _, mode := range modes(t) {
		t.Run(string(mode), func(t *testing.T) { suite(t, mode) })
	}
}

// TestInUML tests IPVS without a companion, also if this machine's kernel has no IPVS.
// User-mode Linux lacks the nftables families that the companion needs.
func TestInUML(t *testing.T) {
	umltest.Run(t, "TestSuite|TestIPVS", "veth", "bridge", "ip_vs_rr", "nf_conntrack_netlink")
}

// TestInVM tests IPVS with its companion. A virtual machine is slow, so some tests run in
// user-mode Linux only.
func TestInVM(t *testing.T) {
	vmtest.Run(t, vmtest.Machine{
		Tests: "TestSuite|TestIPVS", Skip: "TestSuite/.*/(forwarded|output_(spreads|takes|keeps|changes|moves))",
		Modules: kernel.Modules(), Programs: []string{"ipvsadm"},
	})
}

func modes(tb testing.TB) []balance.Mode {
	tb.Helper()
	auto, _, err := balance.Probe(tb.Context())
	try(tb, err)
	switch {
	case umltest.Inside(), vmtest.Inside(): // NFT is tested outside
		return []balance.Mode{balance.IPVS}
	case auto == balance.IPVS:
		return []balance.Mode{balance.IPVS, balance.NFT}
	}
	return []balance.Mode{balance.NFT}
}

// hasCompanion reports whether nftables does what IPVS cannot. With NFT it is true.
func (w *world) hasCompanion(tb testing.TB) bool {
	tb.Helper()
	err := balance.CompanionError()
	if w.Mode() == balance.IPVS && err != nil {
		tb.Logf("IPVS has no companion: services without backends refuse connections, and none can have all ports: %v", err)
		return false
	}
	return true
}

// origin is where connections come from, with the addresses at which services are
// reached from there.
type origin struct {
	name  string
	where balance.Where
	v4    string
	v6    string
}

func origins() []origin {
	return []origin{
		{"output", balance.Output, vip4, vip6},
		{"forwarded", balance.Forwarded, node4, node6},
	}
}

func suite(t *testing.T, mode balance.Mode) {
	for _, o := range origins() {
		run := func(name string, f func(*testing.T, *world, origin)) {
			t.Run(o.name+" "+name, func(t *testing.T) {
				w := newWorld(t, mode, o.where, 5)
				for _, h := range w.backends {
					h.serve(t, 80, 8080)
				}
				f(t, w, o)
			})
		}
		run("spreads evenly", spreads)
		run("keeps sources and translates ports", translates)
		run("drains", drains)
		run("cuts connections to removed backends", cuts)
		run("moves UDP to other backends", movesUDP)
		run("drops connections without backends", dropsConnections)
		run("changes without refusing connections", changesUnderLoad)
		run("serves all ports", servesAllPorts)
		run("serves earlier clients of a new address", servesEarlierClients)
		run("serves its own backends", servesBackends)
		run("serves any address", servesAnyAddress)
		run("keeps idle connections", keepsIdle)
		run("keeps half-closed connections", keepsHalfClosed)
		run("goes on while its process restarts", restarts)
		run("repairs", repairs)
		run("removes everything", removesEverything)
		run("takes many services", takesMany)
	}
}

// to returns a service at an address. The backends are indices of w.backends; the
// complement of an index (^1) is a draining backend.
func (w *world) to(at, proto string, port uint16, backends ...int) balance.Service {
	s := service(at + "/" + proto)
	for _, i := range backends {
		h := w.backends[max(i, ^i)]
		b := balance.Backend{Address: h.v4, Port: port, Draining: i < 0}
		if s.Address.Is6() {
			b.Address = h.v6
		}
		s.Backends = append(s.Backends, b)
	}
	return s
}

func at(addr string, port uint16) string {
	return netip.AddrPortFrom(netip.MustParseAddr(addr), port).String()
}

func spreads(t *testing.T, w *world, o origin) {
	const each = 60
	for _, addr := range []string{o.v4, o.v6} {
		w.set(t, w.to(at(addr, 80), "tcp", 0, 0, 1, 2, 3, 4))
		n := map[string]int{}
		for range each * len(w.backends) {
			n[w.answer(t, "tcp", at(addr, 80))[0]]++
		}
		chi := 0.0
		for _, h := range w.backends {
			d := float64(n[h.name] - each)
			chi += d * d / each
		}
		t.Logf("%v: χ² %.1f", n, chi)
		// With four degrees of freedom χ² is higher once in a million times.
		if chi > 33.4 {
			t.Errorf("not even: %v, χ² %.1f", n, chi)
		}
	}
}

func translates(t *testing.T, w *world, o origin) {
	w.set(t,
		w.to(at(o.v4, 8000), "tcp", 80, 0), w.to(at(o.v4, 8000), "udp", 8080, 1), w.to(at(o.v4, 8080), "tcp", 0, 2),
		w.to(at(o.v6, 8000), "tcp", 80, 3), w.to(at(o.v6, 8000), "udp", 8080, 4))
	for _, c := range []struct {
		network, addr string
		port          uint16
		want          string
	}{
		{"tcp", o.v4, 8000, "b0 80"},
		{"udp", o.v4, 8000, "b1 8080"},
		{"tcp", o.v4, 8080, "b2 8080"},
		{"tcp", o.v6, 8000, "b3 80"},
		{"udp", o.v6, 8000, "b4 8080"},
	} {
		conn := w.dial(t, c.network, at(c.addr, c.port))
		got := mustRequest(t, conn)
		if want := c.want + " " + conn.LocalAddr().String(); fmt.Sprint(got[0], " ", got[1], " ", got[2]) != want {
			t.Errorf("%s %s %d: got %v, want %s", c.network, c.addr, c.port, got, want)
		}
	}
}

func drains(t *testing.T, w *world, o origin) {
	w.set(t, w.to(at(o.v4, 80), "tcp", 0, 0, 1), w.to(at(o.v4, 8080), "udp", 0, 0))
	old := w.dial(t, "tcp", at(o.v4, 80))
	for mustRequest(t, old)[0] != "b0" {
		old = w.dial(t, "tcp", at(o.v4, 80))
	}
	udp := w.dial(t, "udp", at(o.v4, 8080))
	mustRequest(t, udp)
	w.set(t, w.to(at(o.v4, 80), "tcp", 0, ^0, 1), w.to(at(o.v4, 8080), "udp", 0, ^0, 1))
	for range 20 {
		if got := w.answer(t, "tcp", at(o.v4, 80))[0]; got != "b1" {
			t.Fatalf("new connection came to %s, which drains", got)
		}
		if got := w.answer(t, "udp", at(o.v4, 8080))[0]; got != "b1" {
			t.Fatalf("new flow came to %s, which drains", got)
		}
	}
	if got := mustRequest(t, old)[0]; got != "b0" {
		t.Errorf("old connection is answered by %s", got)
	}
	if got := mustRequest(t, udp)[0]; got != "b0" {
		t.Errorf("old flow is answered by %s", got)
	}
}

func cuts(t *testing.T, w *world, o origin) {
	for _, addr := range []string{o.v4, o.v6} {
		w.set(t, w.to(at(addr, 80), "tcp", 0, 0))
		gone := w.dial(t, "tcp", at(addr, 80))
		mustRequest(t, gone)
		waits := w.dial(t, "tcp", at(addr, 80))
		mustRequest(t, waits)
		w.set(t, w.to(at(addr, 80), "tcp", 0, ^0, 1))
		stays := w.dial(t, "tcp", at(addr, 80))
		mustRequest(t, stays)
		w.set(t, w.to(at(addr, 80), "tcp", 0, 1))
		if words, err := request(gone); !cutOff(err) {
			t.Errorf("%s: a connection to a removed backend: %v, %v", addr, words, err)
		}
		if w.hasCompanion(t) { // without rules the namespace does not track connections
			try(t, waits.SetDeadline(time.Now().Add(10*time.Second)))
			if _, err := waits.Read(make([]byte, 1)); !cutOff(err) {
				t.Errorf("%s: a client that only waits for a removed backend: %v", addr, err)
			}
		}
		if got := mustRequest(t, stays)[0]; got != "b1" {
			t.Errorf("%s: the other connection is answered by %s", addr, got)
		}
	}
}

func movesUDP(t *testing.T, w *world, o origin) {
	for _, addr := range []string{o.v4, o.v6} {
		w.set(t, w.to(at(addr, 80), "udp", 0, 0))
		c := w.dial(t, "udp", at(addr, 80))
		mustRequest(t, c)
		w.set(t, w.to(at(addr, 80), "udp", 0, 1))
		words, err := request(c)
		if err != nil || words[0] != "b1" {
			t.Errorf("%s: the next packet: %v, %v", addr, words, err)
		}
	}
}

func dropsConnections(t *testing.T, w *world, o origin) {
	w.set(t, w.to(at(o.v4, 80), "tcp", 0, 0))
	old := w.dial(t, "tcp", at(o.v4, 80))
	mustRequest(t, old)
	w.set(t, w.to(at(o.v4, 80), "tcp", 0, ^0))
	_, err := dial(w.from, "tcp", at(o.v4, 80), 300*time.Millisecond)
	if !w.hasCompanion(t) {
		if !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("connect to a service that drains: %v", err)
		}
		mustRequest(t, old)
		return
	}
	if !timedOut(err) {
		t.Errorf("connect to a service that drains: %v", err)
	}
	mustRequest(t, old)
	w.set(t, w.to(at(o.v4, 80), "tcp", 0))
	if words, err := request(old); !cutOff(err) {
		t.Errorf("a connection to the last backend: %v, %v", words, err)
	}
	// A client that keeps trying reaches the next backend.
	type result struct {
		words []string
		err   error
	}
	results := make(chan result, 1)
	// Ends when the connection is made or times out.
	go func() {
		c, err := dial(w.from, "tcp", at(o.v4, 80), 10*time.Second)
		if err != nil {
			results <- result{nil, err}
			return
		}
		defer func() { _ = c.Close() }()
		words, err := request(c)
		results <- result{words, err}
	}()
	select {
	case r := <-results:
		t.Fatalf("connect without a backend: %v", r)
	case <-time.After(200 * time.Millisecond):
	}
	w.set(t, w.to(at(o.v4, 80), "tcp", 0, 3))
	if r := <-results; r.err != nil || r.words[0] != "b3" {
		t.Errorf("connect when there is a backend again: %v", r)
	}
}

func servesAllPorts(t *testing.T, w *world, o origin) {
	for _, addr := range []string{o.v4, o.v6} {
		all := w.to(addr, "", 0, 0)
		special := w.to(at(addr, 8080), "tcp", 0, 1)
		err := w.Set(t.Context(), []balance.Service{all, special})
		if !w.hasCompanion(t) {
			if err == nil || !strings.Contains(err.Error(), "IPVS needs nftables to load balance all ports, but this kernel does not support it") {
				t.Errorf("set: %v", err)
			}
			continue
		}
		try(t, err)
		for _, c := range []struct {
			network string
			port    uint16
			want    string
		}{{"tcp", 80, "b0 80"}, {"udp", 80, "b0 80"}, {"udp", 8080, "b0 8080"}, {"tcp", 8080, "b1 8080"}} {
			got := w.answer(t, c.network, at(addr, c.port))
			if got[0]+" "+got[1] != c.want {
				t.Errorf("%s %s %d: got %v, want %s", addr, c.network, c.port, got, c.want)
			}
		}
		old := w.dial(t, "tcp", at(addr, 80))
		mustRequest(t, old)
		w.set(t, w.to(addr, "", 0, ^0))
		mustRequest(t, old)
		if _, err := dial(w.from, "tcp", at(addr, 80), 300*time.Millisecond); !timedOut(err) {
			t.Errorf("connect to a service that drains: %v", err)
		}
		w.set(t, w.to(addr, "", 0, 1))
		if words, err := request(old); !cutOff(err) {
			t.Errorf("a connection to a removed backend: %v, %v", words, err)
		}
	}
}

// A client has sent to an address before that became a service's.
func servesEarlierClients(t *testing.T, w *world, o origin) {
	if !w.hasCompanion(t) {
		return // it has no services for all ports
	}
	for other, addr := range map[string]string{o.v4: w.backends[4].v4.String(), o.v6: w.backends[4].v6.String()} {
		w.set(t, w.to(other, "", 0, 0))
		kept, early := w.dial(t, "udp", at(other, 80)), w.dial(t, "udp", at(addr, 80))
		mustRequest(t, kept)
		mustRequest(t, early)
		w.set(t, w.to(other, "", 0, ^0, 2), w.to(addr, "", 0, 1))
		if got := mustRequest(t, kept)[0]; got != "b0" {
			t.Errorf("%s: the client of another service has moved to %s", addr, got)
		}
		if o.where == balance.Forwarded && w.config.Mode == balance.IPVS {
			continue // IPVS takes forwarded packets only for the node's own addresses
		}
		if got := mustRequest(t, early)[0]; got != "b1" {
			t.Errorf("%s: the earlier client reaches %s", addr, got)
		}
	}
}

// A backend connects to its own service and is chosen.
func servesBackends(t *testing.T, w *world, o origin) {
	if o.where != balance.Output {
		t.Skip("forwarded connections do not come from a backend")
	}
	if !w.hasCompanion(t) {
		needs.Extra(t, "IPVS has no companion in this kernel: %v", balance.CompanionError())
	}
	w.node.serve(t, 80)
	self := len(w.backends)
	w.backends = append(w.backends, w.node)
	for _, addr := range []string{o.v4, o.v6} {
		for _, proto := range []string{"tcp", "udp"} {
			for _, s := range []balance.Service{w.to(at(addr, 80), proto, 0, self), w.to(addr, "", 0, self)} {
				w.set(t, s)
				if got := w.answer(t, proto, at(addr, 80)); got[0] != w.node.name {
					t.Errorf("%s at %s, port %d: got %v", proto, addr, s.Port, got)
				}
			}
		}
	}
}

func servesAnyAddress(t *testing.T, w *world, o origin) {
	s := []balance.Service{
		w.to("0.0.0.0:80", "tcp", 8080, 0), w.to("0.0.0.0:80", "udp", 8080, 1), w.to("[::]:80", "tcp", 8080, 2),
		w.to(at(node4, 8080), "tcp", 0, 3),
	}
	err := w.Set(t.Context(), s)
	if o.where == balance.Output || w.Mode() == balance.IPVS {
		if err == nil || !strings.Contains(err.Error(), "wildcard address") {
			t.Errorf("set: %v", err)
		}
		return
	}
	try(t, err)
	for _, addr := range []string{node4, w.node.v4.String()} {
		if got := w.answer(t, "tcp", at(addr, 80)); got[0] != "b0" || got[1] != "8080" {
			t.Errorf("tcp %s: %v", addr, got)
		}
		if got := w.answer(t, "udp", at(addr, 80)); got[0] != "b1" || got[1] != "8080" {
			t.Errorf("udp %s: %v", addr, got)
		}
	}
	if got := w.answer(t, "tcp", at(node6, 80)); got[0] != "b2" {
		t.Errorf("%s: %v", node6, got)
	}
	if got := w.answer(t, "tcp", at(node4, 8080)); got[0] != "b3" {
		t.Errorf("%s: %v", node4, got)
	}
	// Connections to another machine are forwarded and not balanced.
	if got := w.answer(t, "tcp", at(w.backends[4].v4.String(), 80)); got[0] != "b4" || got[1] != "80" {
		t.Errorf("forwarded to another machine: %v", got)
	}
	old := w.dial(t, "tcp", at(node4, 80))
	mustRequest(t, old)
	w.set(t, w.to("0.0.0.0:80", "tcp", 8080, 4))
	if words, err := request(old); !cutOff(err) {
		t.Errorf("a connection to a removed backend: %v, %v", words, err)
	}
}

func keepsIdle(t *testing.T, w *world, o origin) {
	w.set(t, w.to(at(o.v4, 80), "tcp", 0, 0))
	c := w.dial(t, "tcp", at(o.v4, 80))
	mustRequest(t, c)
	if d := w.idleTimeout(t); d < 24*time.Hour { // the first keep-alive probe comes after two
		t.Errorf("an idle connection is forgotten after %v", d)
	}
}

func changesUnderLoad(t *testing.T, w *world, o origin) {
	w.set(t, w.to(at(o.v4, 80), "tcp", 0, 0, 1))
	failed := make(chan error, 1)
	// Ends after 100 connections.
	go func() {
		defer close(failed)
		for range 100 {
			c, err := dial(w.from, "tcp", at(o.v4, 80), 10*time.Second)
			if err != nil {
				failed <- err
				return
			}
			_ = c.Close()
		}
	}()
	for n := 0; ; n++ {
		select {
		case err := <-failed:
			if err != nil {
				t.Errorf("connect while the backends change: %v", err)
			}
			t.Logf("%d changes during 100 connections", n)
			return
		default:
		}
		w.set(t, w.to(at(o.v4, 80), "tcp", 0, 2, 3, ^0, ^1))
		w.set(t, w.to(at(o.v4, 80), "tcp", 0, 0, 1, ^2, ^3))
	}
}

func restarts(t *testing.T, w *world, o origin) {
	w.set(t, w.to(at(o.v4, 80), "tcp", 0, 0), w.to(at(o.v4, 8080), "tcp", 0, 0))
	c80, c8080 := w.dial(t, "tcp", at(o.v4, 80)), w.dial(t, "tcp", at(o.v4, 8080))
	mustRequest(t, c80)
	mustRequest(t, c8080)
	try(t, w.Close())
	mustRequest(t, c80)
	w.answer(t, "tcp", at(o.v4, 80))
	w.open(t)
	mustRequest(t, c80)
	// The new balancer has no record of connections, but cuts the right ones.
	w.set(t, w.to(at(o.v4, 80), "tcp", 0, ^0, 1), w.to(at(o.v4, 8080), "tcp", 0, 1))
	mustRequest(t, c80)
	if words, err := request(c8080); !cutOff(err) {
		t.Errorf("a connection to a removed backend: %v, %v", words, err)
	}
	if got := w.answer(t, "tcp", at(o.v4, 80))[0]; got != "b1" {
		t.Errorf("a new connection came to %s", got)
	}
}

func repairs(t *testing.T, w *world, o origin) {
	want := []balance.Service{w.to(at(o.v4, 80), "tcp", 0, 0), w.to(at(o.v6, 8080), "udp", 80, 1)}
	w.set(t, want...)
	check := func(want bool) {
		t.Helper()
		n, err := w.Check(t.Context())
		if err != nil || (n > 0) != want {
			t.Errorf("repaired %d, %v", n, err)
		}
	}
	check(false)
	for _, d := range damages(w) {
		t.Log(d.name)
		w.node.within(t, d.do)
		for range 2 { // the first changes nothing
			if n, err := w.Inspect(t.Context()); err != nil || n == 0 {
				t.Errorf("found %d differences, %v", n, err)
			}
		}
		check(true)
		check(false)
		if n, err := w.Inspect(t.Context()); err != nil || n != 0 {
			t.Errorf("found %d differences, %v", n, err)
		}
		if got := w.answer(t, "tcp", at(o.v4, 80))[0]; got != "b0" {
			t.Errorf("repaired: answered by %s", got)
		}
		if got := w.answer(t, "udp", at(o.v6, 8080))[0]; got != "b1" {
			t.Errorf("repaired: answered by %s", got)
		}
	}
}

func removesEverything(t *testing.T, w *world, o origin) {
	w.set(t, w.to(at(o.v4, 80), "tcp", 0, 0), w.to(at(o.v6, 80), "udp", 0, 0))
	try(t, w.Destroy(t.Context()))
	if text := w.remains(t); text != "" {
		t.Errorf("the kernel still has %s", text)
	}
	try(t, w.Destroy(t.Context()))
	// It can be used again.
	w.set(t, w.to(at(o.v4, 80), "tcp", 0, 1))
	if got := w.answer(t, "tcp", at(o.v4, 80))[0]; got != "b1" {
		t.Errorf("answered by %s", got)
	}
	try(t, w.Destroy(t.Context()))
}
