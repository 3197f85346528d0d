// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/cli/migrate/plan"
)

// sample has the service web on the network net, with a task on each machine. addresses are those
// of the machines a, b and so on.
func sample(port swarm.PortConfig, addresses ...string) (plan.Docker, *plan.Group, ProofSide) {
	d := plan.Docker{Networks: []network.Network{{
		Name: "net", Driver: "overlay", IPAM: network.IPAM{Config: []network.IPAMConfig{{Subnet: netip.MustParsePrefix("10.0.1.0/24")}}},
	}}}
	web := swarm.Service{ID: "web"}
	web.Spec.Name, web.Spec.EndpointSpec = "web", &swarm.EndpointSpec{Ports: []swarm.PortConfig{port}}
	web.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "net"}}
	web.Endpoint.Ports = []swarm.PortConfig{{TargetPort: 80, PublishedPort: 30000}}
	side := ProofSide{Services: map[string]swarm.Service{"web": web}}
	for i, address := range addresses {
		name := string(rune('a' + i))
		side.Machines = append(side.Machines, ProofMachine{ID: name, Node: name, Prober: name, Host: name, Addr: netip.MustParseAddr(address)})
		on := swarm.NetworkAttachment{Addresses: []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("10.0.1.%d/24", i+2))}}
		on.Network.Spec.Name = "net"
		task := swarm.Task{ServiceID: "web", NodeID: name, NetworksAttachments: []swarm.NetworkAttachment{on}}
		task.Status.State, task.Status.PortStatus.Ports = swarm.TaskStateRunning, []swarm.PortConfig{{TargetPort: 80, PublishedPort: uint32(40000 + i)}}
		side.Tasks = append(side.Tasks, task)
	}
	return d, &plan.Group{Services: []plan.Service{{Spec: web.Spec}}}, side
}

// dialsOf describes the dials of the checks of some kinds as PROBER>TARGET.
func dialsOf(side ProofSide, checks []Check, kinds ...CheckKind) string {
	var all []string
	for _, c := range checks {
		if !slices.Contains(kinds, c.Kind) {
			continue
		}
		dials, err := side.Dials(c)
		if err != nil {
			all = append(all, err.Error())
		}
		for _, d := range dials {
			to := d.To.String()
			if d.StandIn {
				to = fmt.Sprint("stand-in:", d.To.Port())
			}
			all = append(all, d.Prober+">"+to)
		}
	}
	return strings.Join(all, " ")
}

func TestDials_TryEachPortFromElsewhere(t *testing.T) {
	two := []string{"10.9.0.1", "10.9.0.2"}
	for _, c := range []struct {
		name, want string
		port       swarm.PortConfig
		machines   []string
	}{
		{name: "one machine", port: swarm.PortConfig{PublishedPort: 80}, machines: two[:1], want: "a>stand-in:80"},
		{name: "the mesh", port: swarm.PortConfig{PublishedPort: 80}, machines: two, want: "b>10.9.0.1:80 a>stand-in:80 a>10.9.0.2:80 b>stand-in:80"},
		{name: "chosen by the swarm", port: swarm.PortConfig{TargetPort: 80}, machines: two[:1], want: "a>stand-in:30000"},
		{
			name: "chosen by each machine", port: swarm.PortConfig{TargetPort: 80, PublishMode: "host"}, machines: two,
			want: "b>10.9.0.1:40000 a>10.9.0.2:40001 a>stand-in:40000 b>stand-in:40001",
		},
		{name: "not published", port: swarm.PortConfig{TargetPort: 81}, machines: two[:1], want: "it is not published on a"},
		{name: "UDP", port: swarm.PortConfig{PublishedPort: 53, Protocol: "udp"}, machines: two},
	} {
		d, g, side := sample(c.port, c.machines...)
		if got := dialsOf(side, ProofCandidates(d, g, side, nil), PortCheck, NearPortCheck); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestDials_LookForAPortInHostModeWhereItWas(t *testing.T) {
	d, g, side := sample(swarm.PortConfig{PublishedPort: 80, PublishMode: "host"}, "10.9.0.1", "10.9.0.2")
	both := side.Tasks
	side.Tasks = both[:1]
	checks := ProofCandidates(d, g, side, nil)
	side.Tasks = both[1:]
	if got := dialsOf(side, checks, PortCheck); got != "b>10.9.0.1:80" {
		t.Errorf("got %s", got)
	}
}

func TestCandidates_AimNoOutboundTrafficAtAPublicAddress(t *testing.T) {
	var peers []netip.AddrPort
	for _, text := range []string{"203.0.113.9:443", "10.0.1.7:5432", "127.0.0.1:80", "169.254.169.254:80", "[2001:db8::1]:443", "192.168.1.5:5432"} {
		peers = append(peers, netip.MustParseAddrPort(text))
	}
	for second, want := range map[string]string{
		"10.9.0.2":    "a>10.9.0.2:7946 b>10.9.0.1:7946 a>192.168.1.5:5432 b>192.168.1.5:5432",
		"203.0.113.2": "a>192.168.1.5:5432 b>192.168.1.5:5432",
	} {
		d, g, side := sample(swarm.PortConfig{}, "10.9.0.1", second)
		if got := dialsOf(side, ProofCandidates(d, g, side, map[string][]netip.AddrPort{"web": peers}), NeighbourCheck, PeerCheck); got != want {
			t.Errorf("with a machine at %s: got %q, want %q", second, got, want)
		}
	}
}

func TestDials_CrossANetworkThatDockerHadOnOneMachine(t *testing.T) {
	d, g, before := sample(swarm.PortConfig{}, "10.9.0.1")
	_, _, after := sample(swarm.PortConfig{}, "10.9.0.1", "10.9.0.2")
	if got := dialsOf(after, ProofCandidates(d, g, before, nil), NetworkCheck); got != "a>10.0.1.3:1 b>10.0.1.2:1" {
		t.Errorf("got %s", got)
	}
	refused := api.DialOutcome{Error: "connection refused", Refused: true}
	if !(Check{Kind: NetworkCheck}).Passes(refused) || (Check{Kind: PortCheck}).Passes(refused) {
		t.Error("a refusal must count for a network, and for nothing else")
	}
}

func TestDials_WantAsManyHealthyContainers(t *testing.T) {
	d, g, side := sample(swarm.PortConfig{}, "10.9.0.1")
	side.Machines[0].Containers = []api.SurveyedContainer{{Service: "web", Healthy: true}}
	checks := ProofCandidates(d, g, side, nil)
	if got := dialsOf(side, checks, HealthCheck); got != "" {
		t.Errorf("while it is healthy: %s", got)
	}
	side.Machines[0].Containers[0].Healthy = false
	if got := dialsOf(side, checks, HealthCheck); got != "0 of 1 containers pass the health check" {
		t.Errorf("got %q", got)
	}
}

func TestSort_KeepsTheBestWayToEachPort(t *testing.T) {
	d, g, side := sample(swarm.PortConfig{PublishedPort: 80}, "10.9.0.1", "10.9.0.2", "10.9.0.3")
	// From another machine and from the stand-in: a answers both, b only the second, and c neither.
	answering, silent := SortChecks(ProofCandidates(d, g, side, nil)[:6], []bool{true, true, false, true, false, false})
	got := fmt.Sprint(dialsOf(side, answering, PortCheck, NearPortCheck), DescribeChecks(d, answering), DescribeChecks(d, silent))
	if want := "b>10.9.0.1:80 b>stand-in:80[port 80 of web on a, b] [port 80 of web on c]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
