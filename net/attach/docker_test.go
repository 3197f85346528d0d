// SPDX-License-Identifier: Apache-2.0

package attach_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"skep/net/link/linktest"
	"skep/net/nft"
	"skep/store/needs"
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

func TestRepair_FollowsTheFirewallInAnyOrder(t *testing.T) {
	needs.Program(t, "iptables-nft")
	commands := map[string][]string{
		"docker":    {"-N DOCKER-USER", "-P FORWARD DROP"},
		"no-docker": {"-X DOCKER-USER"},
		"ufw":       {"-N ufw-user-forward", "-A FORWARD -m conntrack --ctstate ESTABLISHED -j ACCEPT", "-A FORWARD -j ufw-user-forward", "-P FORWARD DROP"},
		"manual":    {"-A ufw-user-forward -i skd0c4e3+ -j ACCEPT"},
		"no-rules":  {"-F ufw-user-forward"},
		"deny":      {"-A ufw-user-forward -p tcp --dport 5432 -j DROP"},
		"firewalld": {"-A FORWARD ! -i skd0c4e3+ -o skd0c4e3+ -m conntrack --ctstate NEW -j REJECT"},
		"reloading": {"-P FORWARD ACCEPT"},
		"reloaded":  {"-P FORWARD DROP"},
	}
	// The step "skep" is a repair, and "1.1.0" leaves the empty file of a machine that was upgraded from that version.
	for steps, open := range map[string]bool{
		"docker skep ufw skep":                      true,
		"docker skep ufw deny skep":                 false,
		"docker skep ufw manual skep":               false,
		"ufw docker skep no-docker manual skep":     false,
		"ufw manual docker skep":                    false,
		"docker skep ufw manual skep no-rules skep": true,
		"ufw docker skep reloading skep reloaded":   true,
		"docker skep 1.1.0 ufw manual skep skep":    true,
		"docker skep 1.1.0 ufw manual deny skep":    false,
		"docker skep 1.1.0 ufw skep manual skep":    false,
		"docker skep firewalld skep":                false,
		"firewalld docker skep":                     false,
	} {
		t.Run(steps, func(t *testing.T) {
			n := newNode(t, "d0c4e3")
			client := linktest.NewHost(t)
			db := n.connect(t, "db", port("tcp", 5432, 5432))
			serve(t, db, "db", 5432)
			serve(t, client, "client", 80)
			newFilter(t, nftables.TableFamilyIPv4, "filter", "FORWARD", 0, nftables.ChainPolicyAccept)
			for step := range strings.FieldsSeq(steps) {
				switch step {
				case "skep":
					n.repair(t)
				case "1.1.0":
					if err := os.Truncate(filepath.Join(n.config.Dir, "beside-docker"), 0); err != nil {
						t.Fatal(err)
					}
				}
				for _, args := range commands[step] {
					if out, err := exec.Command("iptables-nft", strings.Fields(args)...).CombinedOutput(); err != nil {
						t.Fatalf("iptables %s: %v: %s", args, err, out)
					}
				}
			}
			mustGet(t, db, "tcp", at(client.Address, 80), "client")
			if open {
				mustGet(t, client, "tcp", at(client.Gateway, 5432), "db")
			} else {
				blocked(t, client, at(client.Gateway, 5432))
			}
		})
	}
}
