// SPDX-License-Identifier: Apache-2.0

package attach_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"

	"skep/net/link/linktest"
)

// filter is a table of another program, with one chain that forwarded packets pass.
type filter struct {
	tb    testing.TB
	conn  *nftables.Conn
	chain *nftables.Chain
}

func newFilter(tb testing.TB, family nftables.TableFamily, table, chain string, priority int32, policy nftables.ChainPolicy) *filter {
	tb.Helper()
	c, err := nftables.New()
	if err != nil {
		tb.Fatal(err)
	}
	f := &filter{tb: tb, conn: c, chain: &nftables.Chain{
		Name: chain, Table: &nftables.Table{Name: table, Family: family}, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookForward, Priority: new(nftables.ChainPriority(priority)), Policy: &policy,
	}}
	c.AddTable(f.chain.Table)
	c.AddChain(f.chain)
	f.flush()
	tb.Cleanup(func() {
		c.DelTable(f.chain.Table)
		f.flush()
	})
	return f
}

func (f *filter) flush() {
	f.tb.Helper()
	if err := f.conn.Flush(); err != nil {
		f.tb.Error(err)
	}
}

// rule puts a rule for what comes from a device before all others.
func (f *filter) rule(device string, verdict expr.VerdictKind) {
	f.tb.Helper()
	name := make([]byte, 16)
	copy(name, device)
	f.conn.InsertRule(&nftables.Rule{Table: f.chain.Table, Chain: f.chain, Exprs: []expr.Any{
		&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: name},
		&expr.Verdict{Kind: verdict},
	}})
	f.flush()
}

// wayOut gives this machine a default route.
func wayOut(tb testing.TB) {
	tb.Helper()
	h := linktest.NewHost(tb)
	if err := netlink.RouteReplace(&netlink.Route{Gw: h.Address.AsSlice()}); err != nil {
		tb.Fatal(err)
	}
}

func TestFirewall_NamesTheBlockingProgram(t *testing.T) {
	const drop, accept = nftables.ChainPolicyDrop, nftables.ChainPolicyAccept
	n := newNode(t, "fa11e1")
	is := func(when, want string) {
		t.Helper()
		got, err := n.Firewall(t.Context())
		if err != nil || (want == "") != (got == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, %v; want %q", when, got, err, want)
		}
	}
	is("without a firewall", "")
	wayOut(t)
	corp := newFilter(t, nftables.TableFamilyINet, "corp", "gate", 10, drop)
	iptables := newFilter(t, nftables.TableFamilyIPv4, "filter", "FORWARD", 0, drop)
	is("with two", "iptables -I FORWARD -i skfa11e1+ -j ACCEPT && iptables -I FORWARD -o skfa11e1+ -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.Firewall(ended); err != nil {
		t.Errorf("it probes again although no rule has changed: %v", err)
	}
	iptables.rule("skfa11e1", expr.VerdictAccept)
	is("with the second", "nft insert rule inet corp gate iifname 'skfa11e1*' accept && nft insert rule inet corp gate oifname 'skfa11e1*' ct state established,related accept")
	corp.rule("skfa11e1", expr.VerdictAccept)
	is("when both let the bridge pass", "")
	n.restart(t) // the result is not cached
	is("after a restart", "")
	n.restart(t)
	newFilter(t, nftables.TableFamilyINet, "firewalld", "filter_FORWARD", 20, accept).rule("skfa11e1", expr.VerdictDrop)
	is("with a rule that drops", "firewall-cmd --permanent --zone=trusted --add-interface=skfa11e1")
	if left := devices(t, "vfa11e1"); len(left) > 0 {
		t.Errorf("devices are left: %s", left)
	}
}

// watchedContext is a context that calls a function whenever somebody waits for it.
type watchedContext struct {
	context.Context
	call func()
}

func (c watchedContext) Done() <-chan struct{} {
	var outside sync.WaitGroup
	outside.Go(c.call) // the caller's thread may be in another namespace
	outside.Wait()
	return c.Context.Done()
}

func TestFirewall_SeesARuleThatWasAddedDuringTheProbe(t *testing.T) {
	n := newNode(t, "fa11e5")
	wayOut(t)
	filter := newFilter(t, nftables.TableFamilyINet, "corp", "gate", 0, nftables.ChainPolicyDrop)
	allow := sync.OnceFunc(func() { filter.rule("skfa11e5", expr.VerdictAccept) })
	allowDuringProbe := func() {
		if len(devices(t, "vfa11e5")) > 0 {
			allow()
		}
	}
	if problem, err := n.Firewall(watchedContext{Context: t.Context(), call: allowDuringProbe}); err != nil || problem == "" {
		t.Fatalf("the first probe: got %q, %v", problem, err)
	}
	if problem, err := n.Firewall(t.Context()); err != nil || problem != "" {
		t.Errorf("got %q, %v", problem, err)
	}
}

func TestFirewall_IsNotBlamedWithoutARoute(t *testing.T) {
	n := newNode(t, "fa11e2")
	newFilter(t, nftables.TableFamilyIPv4, "filter", "FORWARD", 0, nftables.ChainPolicyDrop)
	if problem, err := n.Firewall(t.Context()); err != nil || problem != "" {
		t.Errorf("got %q, %v", problem, err)
	}
}

// lines gets each line of a log.
type lines func(line string)

func (l lines) Write(b []byte) (int, error) {
	l(string(b))
	return len(b), nil
}

func TestRun_LogsAFirewall(t *testing.T) {
	wayOut(t)
	newFilter(t, nftables.TableFamilyINet, "corp", "gate", 0, nftables.ChainPolicyDrop)
	n := newNode(t, "fa11e4")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	told := false
	n.config.Logger = slog.New(slog.NewTextHandler(lines(func(line string) {
		if strings.Contains(line, "inet corp gate") {
			told = true
			cancel()
		}
	}), nil))
	n.restart(t)
	if err := n.Run(ctx); err != nil || !told {
		t.Errorf("told of it: %t; %v", told, err)
	}
}
