package nodeadd

import (
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/store/labelspec"
)

func member(name, address string, role swarm.NodeRole, state swarm.NodeState) swarm.Node {
	n := swarm.Node{ID: "id-" + name, Spec: swarm.NodeSpec{Role: role}, Status: swarm.NodeStatus{State: state, Addr: address}}
	n.Description.Hostname = name
	return n
}

func TestMakePlans(t *testing.T) {
	const key = pki.MachineKey("a2V5")
	s := swarmState{id: "prod", clockAhead: time.Hour, nodes: []swarm.Node{
		member("m1", "10.0.0.1", swarm.NodeRoleManager, swarm.NodeStateReady),
		member("m2", "10.0.0.2", swarm.NodeRoleManager, swarm.NodeStateDown),
		member("w1", "10.0.0.3", swarm.NodeRoleWorker, swarm.NodeStateReady),
		member("m3", "10.0.0.4", swarm.NodeRoleWorker, swarm.NodeStateDown),
	}}
	s.nodes[0].Description.Engine.Labels = map[string]string{labelspec.MachineKey: string(key)}
	s.nodes[3].Spec.Labels = map[string]string{wasManagerLabel: "true"}
	busy := map[string]string{"80/tcp": "nginx", "2377/tcp": "dockerd"}
	for name, tt := range map[string]struct {
		machine facts
		options options
		want    string
	}{
		"new":                    {machine: facts{hostname: "w2", ports: busy}, want: "join as a worker$"},
		"a manager stays one":    {machine: facts{hostname: "m1", fingerprint: key.Fingerprint(), swarm: swarm.Info{NodeID: "id-m1"}}, want: "already a manager$"},
		"poses as a manager":     {machine: facts{hostname: "m1", fingerprint: "other", swarm: swarm.Info{NodeID: "id-m1"}}, want: "claims to be node m1"},
		"poses without a key":    {machine: facts{hostname: "m1", swarm: swarm.Info{NodeID: "id-m1"}}, want: "claims to be node m1"},
		"poses as reflashed":     {machine: facts{hostname: "x", given: addressIn("10.0.0.1"), hasNewIdentity: true}, want: "m1 is still up"},
		"promoted":               {machine: facts{hostname: "w1", swarm: swarm.Info{NodeID: "id-w1"}}, options: options{manager: true}, want: "promoted to manager$"},
		"of another swarm":       {machine: facts{hostname: "x", swarm: swarm.Info{NodeID: "other"}}, want: "another swarm"},
		"stopped":                {machine: facts{hostname: "m1", given: addressIn("10.0.0.1"), isUninspected: true, ports: busy}, want: "started and checked$"},
		"locked":                 {machine: facts{swarm: swarm.Info{LocalNodeState: swarm.LocalNodeStateLocked}}, want: "unlock it first"},
		"reflashed, new name":    {machine: facts{hostname: "x", given: addressIn("10.0.0.2")}, want: "as a manager; replaces m2$"},
		"reflashed, new address": {machine: facts{hostname: "m2", given: addressIn("10.0.0.4")}, want: "as a manager; replaces m2$"},
		"half replaced":          {machine: facts{hostname: "m3"}, want: "as a manager; replaces m3$"},
		"behind another router":  {machine: facts{hostname: "x", addresses: []deviceAddress{{"eth0", addressIn("10.0.0.3")}}}, want: "as a worker$"},
		"no such interface":      {machine: facts{addresses: []deviceAddress{{device: "eth0"}}}, options: options{advertise: "ens10"}, want: "no network interface ens10"},
		"everything is wrong": {
			machine: facts{hostname: "W1", clockAhead: -time.Hour, ports: busy, unfit: []string{"no cgroups"}}, options: options{manager: true, email: "a@b"},
			want: "already has a node named W1.*no cgroups.*clock differs from the manager's by 1h.*2377/tcp is in use by dockerd.*80/tcp is in use by nginx",
		},
	} {
		tt.machine.clockAhead += s.clockAhead // only this computer's clock is wrong
		p := makePlans([]facts{tt.machine}, s, tt.options)[0]
		got := strings.Join(append([]string{p.String()}, p.problems...), "; ")
		if p.old != nil {
			got += "; replaces " + p.old.Description.Hostname
		}
		if !regexp.MustCompile(tt.want).MatchString(got) {
			t.Errorf("%s: got %q; want %s", name, got, tt.want)
		}
	}
}

func TestAdvertised(t *testing.T) {
	public := addressIn("203.0.113.7")
	for name, tt := range map[string]struct {
		given, manager netip.Addr
		role           swarm.NodeRole
		want           string
	}{
		"first, rented":               {given: public, role: swarm.NodeRoleManager, want: "203.0.113.7"},
		"first, at home":              {given: addressIn("192.168.1.2"), role: swarm.NodeRoleManager},
		"managers on the internet":    {given: public, manager: addressIn("203.0.113.1"), role: swarm.NodeRoleManager, want: "203.0.113.7"},
		"managers on a private link":  {given: public, manager: addressIn("10.0.0.1"), role: swarm.NodeRoleManager},
		"managers with only IPv6":     {given: public, manager: addressIn("2001:db8::1"), role: swarm.NodeRoleManager},
		"a worker behind your router": {given: public, manager: addressIn("203.0.113.1"), role: swarm.NodeRoleWorker},
	} {
		if got := advertised(facts{given: tt.given}, tt.role, tt.manager, ""); got != tt.want {
			t.Errorf("%s: got %q; want %q", name, got, tt.want)
		}
	}
}

func TestHasKeyOf_TellsARejoinedMachineFromAReflashedOne(t *testing.T) {
	const key = pki.MachineKey("a2V5")
	old := member("m1", "10.0.0.1", swarm.NodeRoleManager, swarm.NodeStateDown)
	old.Description.Engine.Labels = map[string]string{labelspec.MachineKey: string(key)}
	if rejoined, reflashed := (facts{fingerprint: key.Fingerprint()}), (facts{fingerprint: "other"}); !rejoined.hasKeyOf(&old) || reflashed.hasKeyOf(&old) {
		t.Error("it does not tell them apart")
	}
}
