// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/cli/migrate/plan"
)

// Everything that worked in Docker must also work after the move, but the specs do not say what worked. This file
// lists the checks that might pass (the candidates), and, once they have been tried in Docker, picks those that must
// pass in Skep too.
//
// Some checks use the "stand-in": a network namespace on a machine, whose packets the firewall treats like those of
// another machine.

// maxPeers is how many of a service's connections are tried.
const maxPeers = 8

// ProofCandidates returns the checks to try while a group runs in Docker. peers has the remote addresses of the
// connections that each service has open.
func ProofCandidates(d plan.Docker, g *plan.Group, side ProofSide, peers map[string][]netip.AddrPort) (all []Check) {
	users := map[string][]string{} // the services on each overlay network
	for _, s := range g.Services {
		name := s.Spec.Name
		if len(side.hosts(name)) == 0 {
			continue
		}
		all = append(all, side.ports(s.Spec)...)
		if n := side.healthy(name); n > 0 {
			all = append(all, Check{Kind: HealthCheck, Service: name, Healthy: n})
		}
		// With the machine's own network, a service has the same traffic in both swarms.
		if plan.OnHostNetwork(s.Spec) {
			continue
		}
		for _, t := range s.Spec.TaskTemplate.Networks {
			if d.Network(t.Target).Driver == "overlay" {
				users[t.Target] = append(users[t.Target], name)
			}
		}
		if !side.Far {
			all = append(all, side.outbound(name, outside(d, peers[name]))...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		all = append(all, Check{Kind: NetworkCheck, Network: name, Users: users[name]})
	}
	return all
}

// ports returns the checks of a service's published TCP ports. Each port is tried from another machine, if there is
// one, and from the stand-in, unless the side's machines have no Skep nodes.
func (s ProofSide) ports(spec swarm.ServiceSpec) (all []Check) {
	if spec.EndpointSpec == nil {
		return nil
	}
	for _, p := range spec.EndpointSpec.Ports {
		if !isTCP(p) {
			continue // only a client of its protocol can tell whether it answers
		}
		machines := s.Machines
		changesAddress := p.PublishedPort == 0 || s.Far
		switch {
		case onHost(p) && changesAddress:
			// Clients cannot rely on the present address, so the port is tried wherever the tasks run.
			machines = []ProofMachine{{}} // one check, with an empty Machine
		case onHost(p):
			machines = s.hosts(spec.Name)
		}
		for _, m := range machines {
			if s.Far || len(s.Machines) > 1 {
				all = append(all, Check{Kind: PortCheck, Service: spec.Name, Port: p, Machine: m.ID})
			}
			if !s.Far {
				all = append(all, Check{Kind: NearPortCheck, Service: spec.Name, Port: p, Machine: m.ID})
			}
		}
	}
	return all
}

func isTCP(p swarm.PortConfig) bool { return p.Protocol == "" || p.Protocol == network.TCP }

func onHost(p swarm.PortConfig) bool { return p.PublishMode == swarm.PortConfigPublishModeHost }

// outbound returns the checks of the connections that a service opens: to the stand-in, to another machine, and to
// its peers.
func (s ProofSide) outbound(service string, peers []netip.AddrPort) []Check {
	all := []Check{{Kind: OutboundCheck, Service: service}}
	// Outbound traffic is never tried at a public address, not even at one of the swarm's.
	if len(s.Machines) > 1 && !slices.ContainsFunc(s.Machines, func(m ProofMachine) bool { return !m.Addr.IsPrivate() }) {
		all = append(all, Check{Kind: NeighbourCheck, Service: service})
	}
	for _, peer := range peers {
		all = append(all, Check{Kind: PeerCheck, Service: service, Peer: peer})
	}
	return all
}

// outside returns up to maxPeers of the peers that have private addresses outside the swarm's networks. An address
// in such a network is useless for a check, because every task gets a new one in the move.
func outside(d plan.Docker, peers []netip.AddrPort) (list []netip.AddrPort) {
	for _, peer := range peers {
		inSwarm := slices.ContainsFunc(d.Networks, func(n network.Network) bool {
			return slices.ContainsFunc(n.IPAM.Config, func(c network.IPAMConfig) bool { return c.Subnet.Contains(peer.Addr()) })
		})
		triable := peer.Addr().IsPrivate() && !inSwarm
		hasRoom := len(list) < maxPeers
		if triable && hasRoom && !slices.Contains(list, peer) {
			list = append(list, peer)
		}
	}
	return list
}

// SortChecks divides the candidates into those that have passed (answering) and the others (silent). A port that was
// tried in two ways counts once: as reached from another machine if it was, and else as reached from the stand-in.
func SortChecks(candidates []Check, passed []bool) (answering, silent []Check) {
	type way struct {
		kind             CheckKind
		service, machine string
		port             swarm.PortConfig
	}
	open := map[way]bool{}
	for i, c := range candidates {
		open[way{c.Kind, c.Service, c.Machine, c.Port}] = passed[i]
	}
	reached := func(c Check, kind CheckKind) bool { return open[way{kind, c.Service, c.Machine, c.Port}] }
	for i, c := range candidates {
		reachedFromAfar := c.Kind == NearPortCheck && reached(c, PortCheck)
		reachedOnlyNearby := c.Kind == PortCheck && !passed[i] && reached(c, NearPortCheck)
		switch {
		case reachedFromAfar, reachedOnlyNearby:
			// The other check of the same port stands for it.
		case passed[i]:
			answering = append(answering, c)
		default:
			silent = append(silent, c)
		}
	}
	return answering, silent
}

// DescribeChecks returns lines for the user. Checks that differ only in their machine share a line.
func DescribeChecks(d plan.Docker, checks []Check) (lines []string) {
	seen := map[string]int{}
	for _, c := range checks {
		what, host := c.String(), d.Hostname(c.Machine)
		i, known := seen[what]
		switch {
		case !known && host == "":
			lines = append(lines, what)
		case !known:
			lines = append(lines, what+" on "+host)
		case host != "" && !strings.HasSuffix(lines[i], " "+host):
			lines[i] += ", " + host
		}
		if !known {
			seen[what] = len(lines) - 1
		}
	}
	return lines
}
