// SPDX-License-Identifier: Apache-2.0

package attach_test

import (
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"skep/net/link/linktest"
	"skep/net/nft"
)

// startDocker leaves the packet filter as dockerd does after a boot.
func startDocker(tb testing.TB) (forward *filter, user *nftables.Chain) {
	tb.Helper()
	forward = newFilter(tb, nftables.TableFamilyIPv4, "filter", "FORWARD", 0, nftables.ChainPolicyDrop)
	user = forward.conn.AddChain(&nftables.Chain{Name: "DOCKER-USER", Table: forward.chain.Table})
	forward.flush()
	return forward, user
}

func (n *node) repair(tb testing.TB) (generation uint32) {
	tb.Helper()
	if err := n.Repair(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	c, err := nft.Open()
	if err != nil {
		tb.Fatal(err)
	}
	defer c.Close()
	if generation, err = c.Generation(); err != nil {
		tb.Fatal(err)
	}
	return generation
}

func TestRepair_LetsContainersPassDockersPolicy(t *testing.T) {
	n := newNode(t, "d0c4e1")
	client := linktest.NewHost(t)
	web := n.connect(t, "web", port("tcp", 8080, 80))
	serve(t, web, "web", 80)
	serve(t, client, "client", 80)
	works := func() {
		t.Helper()
		mustGet(t, client, "tcp", at(client.Gateway, 8080), "web")
		mustGet(t, web, "tcp", at(client.Address, 80), "client")
	}
	forward, user := startDocker(t)
	blocked(t, client, at(client.Gateway, 8080))
	if first, second := n.repair(t), n.repair(t); first != second {
		t.Error("a repair wrote rules that were there")
	}
	works()

	// Docker is removed, and after a boot ufw sets the same policy.
	forward.conn.DelChain(user)
	forward.conn.FlushTable(forward.chain.Table)
	forward.flush()
	n.restart(t)
	n.repair(t)
	works()

	forward.rule("skd0c4e1", expr.VerdictDrop)
	n.repair(t)
	blocked(t, web, at(client.Address, 80))
}

func TestRepair_LeavesThePolicyToAnAdministratorWithRulesForTheNode(t *testing.T) {
	n := newNode(t, "d0c4e2")
	client := linktest.NewHost(t)
	serve(t, n.connect(t, "db", port("tcp", 5432, 80)), "db", 80)
	forward, _ := startDocker(t)
	forward.rule("skd0c4e2", expr.VerdictAccept)
	n.repair(t)
	blocked(t, client, at(client.Gateway, 5432))
}
