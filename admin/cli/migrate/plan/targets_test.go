package plan

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

// elsewhere is the sample, with the nodes x and y of Skep taking over from a and b.
func elsewhere() Input {
	in := sample()
	in.Docker.Networks, in.Targets = nil, map[string]string{"a": "x", "b": "y"}
	for i := range in.Docker.Nodes {
		n := &in.Docker.Nodes[i]
		n.Description.Platform.Architecture = "x86_64"
		m := in.Skep.Machines[n.ID]
		m.Node.Description = swarm.NodeDescription{Hostname: in.Targets[n.Description.Hostname], Platform: swarm.Platform{Architecture: "amd64"}}
		in.Skep.Machines[n.ID] = m
	}
	return in
}

func TestMake_ForOtherMachines(t *testing.T) {
	silent := func(in *Input) {
		delete(in.Skep.Machines, "id-b")
		in.Skep.Silent = map[string]string{"y": "it is down"}
	}
	for _, c := range []struct {
		name, note, refusal string
		change              func(*Input)
	}{
		{name: "all is there", change: func(*Input) {}},
		{name: "without Skep", change: func(in *Input) { in.Skep = nil }},
		{name: "no pair", refusal: "specify one with --node b=NODE", change: func(in *Input) { delete(in.Targets, "b") }},
		{name: "no node", refusal: "Skep's swarm has no node y", change: func(in *Input) { delete(in.Skep.Machines, "id-b") }},
		{name: "a silent node", refusal: "--node b=y: it is down", change: silent},
		{name: "no context", refusal: "Docker on b: no context", change: func(in *Input) {
			silent(in)
			in.Unreached = map[string]string{"id-b": "no context"}
		}},
		{name: "architecture", refusal: "a is aarch64 and x is amd64", change: func(in *Input) { in.Docker.Nodes[0].Description.Platform.Architecture = "aarch64" }},
		{name: "a taken name", refusal: "Skep has a volume pg on x", change: onA(api.SurveyedVolume{InDocker: true, Plain: true, InSkep: true})},
		{name: "no room", refusal: "need 101B on x", change: onA(api.SurveyedVolume{InDocker: true, Plain: true, Size: 101})},
		{name: "a bind mount", note: "bind mount of /srv, which does not move", change: func(in *Input) {
			*pg(in) = mount.Mount{Type: mount.TypeBind, Source: "/srv", Target: "/srv", ReadOnly: true}
		}},
		{name: "a path that is missing", note: "bind mount of /srv", refusal: "mounts /srv, which x does not have", change: func(in *Input) {
			*pg(in) = mount.Mount{Type: mount.TypeBind, Source: "/srv", Target: "/srv", ReadOnly: true}
			m := in.Skep.Machines["id-a"]
			m.Lacks = in.Docker.BindSources()
			in.Skep.Machines["id-a"] = m
		}},
		{name: "a host name", note: "constraint node.hostname==x in place of node.hostname == a: change that in its stack file", change: func(in *Input) {
			db(in).TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname == a"}}
		}},
		{name: "a subnet that is taken", refusal: "network net needs the subnet 10.0.1.0/24, which overlaps network earlier in Skep", change: func(in *Input) {
			ipam := network.IPAM{Config: []network.IPAMConfig{{Subnet: netip.MustParsePrefix("10.0.1.0/24")}}}
			in.Docker.Networks = []network.Network{{Name: "net", Driver: "overlay", IPAM: ipam}}
			in.Skep.Networks = []network.Network{{Name: "earlier", IPAM: ipam}, {Name: "net", IPAM: ipam}}
		}},
		{name: "a volume that binds", note: "a local path or disk does not move", change: func(in *Input) {
			withDriver("local", map[string]string{"type": "none", "o": "bind", "device": "/srv"})(in)
			pg(in).ReadOnly = true
			onA(api.SurveyedVolume{InDocker: true})(in)
		}},
		{name: "a port", note: "addresses of the new machines", change: func(in *Input) {
			db(in).EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80, PublishedPort: 80}}}
		}},
	} {
		in := elsewhere()
		c.change(&in)
		p := Make(in)
		for _, pair := range []struct {
			want string
			got  []string
		}{{c.note, slices.Concat(p.Notes, p.Groups[0].Notes)}, {c.refusal, slices.Concat(p.Refusals, p.Groups[0].Refusals)}} {
			if len(pair.got) != min(len(pair.want), 1) || !strings.Contains(strings.Join(pair.got, ""), pair.want) {
				t.Errorf("%s: got %q, want %q", c.name, pair.got, pair.want)
			}
		}
	}
}

func TestPause_IsLongerBetweenMachines(t *testing.T) {
	for want, in := range map[time.Duration]Input{14 * time.Second: sample(), 106 * time.Second: elsewhere()} {
		onA(api.SurveyedVolume{InDocker: true, Plain: true, Size: 1e9})(&in)
		if got := Make(in).Groups[0].Pause(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTargets_DoNotChangeWhileAGroupIsAway(t *testing.T) {
	type pairs = map[string]string
	for _, c := range []struct {
		kept, given pairs
		away        bool
		want        string
	}{
		{given: pairs{"a": "x", "b": "y"}, want: "map[a:x b:y]"},
		{kept: pairs{"a": "x"}, given: pairs{"a": "y"}, want: "map[a:y]"},
		{kept: pairs{"a": "x"}, given: pairs{"a": "x", "b": "y"}, away: true, want: "map[a:x b:y]"},
		{kept: pairs{"gone": "x"}, given: pairs{"gone": "x"}, away: true, want: "map[gone:x]"},
		{kept: pairs{"a": "x"}, given: pairs{"a": "y"}, away: true, want: "have moved with --node a=x"},
		{given: pairs{"a": "x"}, away: true, want: "on the same machines"},
		{kept: pairs{"a": "x"}, given: pairs{"b": "x"}, want: "a and b both move to x"},
		{given: pairs{"c": "x"}, want: "has no node c"},
		{given: pairs{"a": ""}, want: "expected the host name"},
	} {
		all, err := Targets(sample().Docker.Nodes, c.kept, c.given, c.away)
		got := fmt.Sprint(all)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%v and then %v: got %s, want %s", c.kept, c.given, got, c.want)
		}
	}
}
