// Package holders decides which nodes may hold a floating IP, which of them are preferred, and what is wrong with the
// current holder. All functions depend only on a snapshot of the store.
package holders

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/httproute"
	"skep/store/object"
)

// Unable returns why a node can hold no address at all, as a predicate; "" if it can.
func Unable(s *store.Snapshot, n *object.Node) string {
	if s.BeyondMesh(n.ID) {
		return "is not in the routing mesh, which has reached its node limit"
	}
	return ""
}

// InSubnet reports whether one of a node's subnets contains an address.
func InSubnet(subnets []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(a) })
}

// Eligible returns the candidates that may hold an address while they are up.
func Eligible(s *store.Snapshot, a *object.Address) (nodes []*object.Node) {
	constraints, err := object.ParseConstraints(a.Constraints)
	if err != nil {
		return nil
	}
	for _, id := range a.Candidates {
		if n, ok := s.Nodes.Get(id); ok && Unable(s, n) == "" && object.Match(constraints, n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// Fitness is higher for a node that answers more at the address. Routes count more than the admin API.
func Fitness(s *store.Snapshot, n *object.Node) (fitness int) {
	if httproute.Runs(s, n) {
		fitness += 2
	}
	return fitness + AdminFitness(s, n)
}

// AdminFitness is the part of [Fitness] that does not depend on the node's proxy.
func AdminFitness(s *store.Snapshot, n *object.Node) int {
	if manages(n) && !EndangersSites(s, n) {
		return 1
	}
	return 0
}

// EndangersSites reports whether the sites at an address would fail with a holder, although others
// serve them: the swarm has no leader without that manager, so nothing would move the address.
func EndangersSites(s *store.Snapshot, n *object.Node) bool {
	return httproute.Proxy(s) != nil && manages(n) && !survivesAManager(s)
}

// survivesAManager reports whether the swarm keeps a leader when any one manager fails.
func survivesAManager(s *store.Snapshot) bool {
	managers := 0
	for n := range s.Nodes.All() {
		if manages(n) {
			managers++
		}
	}
	return managers >= 3
}

// Caveat says what an address with several candidates cannot be promised, or nothing.
func Caveat(s *store.Snapshot, a *object.Address) string {
	holder, ok := s.Nodes.Get(a.Holder)
	switch {
	case !ok || len(Eligible(s, a)) < 2 || survivesAManager(s):
		return ""
	case manages(holder):
		caveat := "the floating IP cannot move if " + Name(holder) + " fails, because the swarm would have no leader; failover needs three managers"
		servingWorker := func(n *object.Node) bool { return !manages(n) && httproute.Runs(s, n) }
		if slices.ContainsFunc(Eligible(s, a), servingWorker) {
			caveat += "; if it is only for HTTP routes, remove it and add it again so that a worker holds it"
		}
		return caveat
	case httproute.Proxy(s) != nil && len(a.Constraints) == 0:
		return "the swarm has fewer than three managers, so the floating IP is on a worker, where sites stay up if a manager fails; for the admin API, add another floating IP with --constraint node.role==manager"
	}
	return ""
}

func manages(n *object.Node) bool {
	return n.Spec.Role == swarm.NodeRoleManager && n.ManagerStatus != nil
}

// Drained reports whether a node is to hold an address only if no other can.
func Drained(n *object.Node) bool { return n.Spec.Availability == swarm.NodeAvailabilityDrain }

// Name returns a node's name for users.
func Name(n *object.Node) string { return cmp.Or(n.Description.Hostname, n.ID) }
