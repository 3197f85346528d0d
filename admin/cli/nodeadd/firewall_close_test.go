package nodeadd

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"
)

func TestRetiredAddresses_SpareOneThatAnotherNodeHas(t *testing.T) {
	at := func(addresses ...string) (nodes []swarm.Node) {
		for _, a := range addresses {
			nodes = append(nodes, swarm.Node{Status: swarm.NodeStatus{Addr: a}})
		}
		return nodes
	}
	before, after := at("10.0.0.1", "10.0.0.2", "10.0.0.2", "10.0.0.3", "10.0.0.3", ""), at("10.0.0.1", "10.0.0.2")
	if got := fmt.Sprint(retiredAddresses(before, after)); got != "[10.0.0.3]" {
		t.Errorf("got %s", got)
	}
}

func TestUndone_DeletesEachRuleForAPeer(t *testing.T) {
	o := openings{peers: []netip.Addr{netip.MustParseAddr("203.0.113.2"), netip.MustParseAddr("2001:db8::2")}}
	for f, want := range map[firewall]string{ufw: "ufw delete allow from ", firewalld: "--remove-source=", savedIptables: "tables -D INPUT -s "} {
		for _, add := range o.commands(f, swarmState{}) {
			got := strings.Join(undone(add), " ")
			if appliesRules := got == "firewall-cmd --reload" || got == "netfilter-persistent save"; !appliesRules && !strings.Contains(got, want) {
				t.Errorf("%q is undone by %q", add, got)
			}
		}
	}
}
