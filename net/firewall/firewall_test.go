// SPDX-License-Identifier: Apache-2.0

package firewall_test

import (
	"fmt"
	"net/netip"
	"os/exec"
	"testing"

	"skep/net/firewall"
	"skep/net/link"
	"skep/store/needs"
)

// after returns the rules that a script leaves in a new network namespace.
func after(t *testing.T, script string) (rules *firewall.Ruleset) {
	t.Helper()
	if err := link.WithinNew(func() error {
		out, err := exec.Command("sh", "-ec", script).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s: %w: %s", script, err, out)
		}
		rules, err = firewall.Read()
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return rules
}

func TestAdmits_FollowsRealRules(t *testing.T) {
	needs.Root(t)
	needs.Program(t, "nft")
	needs.Program(t, "iptables-nft")
	nft := func(rules string) string {
		return "nft 'table inet fw { chain empty { }; chain web { tcp dport 80 accept; }; chain in { type filter hook input priority 0; policy drop; " + rules + "; }; }'"
	}
	iptables := func(rule string) string { return "iptables-nft -P INPUT DROP; iptables-nft -A INPUT " + rule }
	const passes, blocked, unsure = "passes []", "blocked []", "unsure []"
	names := map[firewall.Verdict]string{firewall.Passes: "passes", firewall.Blocked: "blocked", firewall.Unsure: "unsure"}
	for _, c := range []struct{ script, want string }{
		{"true", passes},
		{nft("iif lo accept; ct state established,related accept; udp dport 80 accept"), blocked},
		{nft("tcp dport { 22, 80 } ct state new limit rate 5/second counter accept"), passes},
		{nft("tcp dport { 1-79, 81-90 } accept"), blocked},
		{nft("tcp dport { 22, 70-90 } accept"), passes},
		{nft("tcp dport != { 22, 443 } accept"), passes},
		{nft("tcp dport != 70-90 accept"), blocked},
		{nft("meta l4proto . th dport { tcp . 80, udp . 53 } accept"), passes},
		{nft("ct state vmap { invalid : drop }; iifname vmap { eth0 : drop, eth1 : jump web }"), passes},
		{nft("jump empty; accept"), passes},
		{nft("goto empty; accept"), blocked},
		{nft("iifname eth* reject; accept"), blocked},
		{nft("ip6 saddr ::/1 accept"), blocked},
		{nft("ip saddr 10.0.0.0/8 jump web; ip saddr 192.0.2.1 tcp dport 22 accept"), "blocked [10.0.0.0/8]"},
		{nft("ip saddr { 192.0.2.1, 172.16.0.0/12 } accept"), "blocked [172.16.0.0/12 192.0.2.1/32]"},
		{nft("ip saddr != 192.0.2.0/25 drop; accept"), "blocked [192.0.2.0/25]"},
		{nft("tcp dport . ip saddr { 80 . 192.0.2.1, 22 . 192.0.2.2 } accept"), "blocked [192.0.2.1/32]"},
		{nft("ip saddr 192.0.2.1-192.0.2.9 accept"), unsure},
		{nft("meta day Monday accept"), unsure},
		{nft("meta day Monday tcp dport 22 accept"), blocked},
		{nft("meta mark set 1; meta mark 1 accept"), unsure},
		{iptables("-p tcp --syn --dport 80 -m state --state NEW -m comment --comment web -j ACCEPT"), passes},
		{iptables("-m conntrack ! --ctstate NEW -j ACCEPT"), blocked},
		{iptables("-p tcp -m multiport --dports 22,70:90 -j ACCEPT"), passes},
		{iptables("-p tcp -m multiport --dports 22,443 -j ACCEPT"), blocked},
		{iptables("-m conntrack --ctorigdst 203.0.113.1 --ctorigdstport 70:90 -j ACCEPT"), passes},
		{iptables("-m conntrack --ctorigdst 203.0.113.2 --ctorigdstport 80 -j ACCEPT"), blocked},
		{iptables("-m conntrack ! --ctorigdstport 80 -j ACCEPT"), blocked},
		{iptables("-m conntrack --ctorigdstport 80 --ctexpire 5 -j ACCEPT"), unsure},
		{iptables("-m statistic --mode random --probability 0.5 -j ACCEPT"), unsure},
	} {
		verdict, except := after(t, c.script).Admits(firewall.Packet{To: netip.MustParseAddrPort("203.0.113.1:80"), In: firewall.Device{Name: "eth1", Index: 3}})
		if got := fmt.Sprint(names[verdict], " ", except); got != c.want {
			t.Errorf("%s: got %s, want %s", c.script, got, c.want)
		}
	}
}
