package swarmcheck

import (
	"slices"

	"skep/admin/problems"
	"skep/store"
	"skep/store/tunnel"
)

// clearText finds a swarm without WireGuard whose nodes receive the traffic of containers at public addresses.
func clearText(s *store.Snapshot) []problems.Problem {
	if s.WireGuard() || s.Nodes.Len() < 2 {
		return nil
	}
	var exposed []string
	for n := range s.Nodes.All() {
		if tunnel.IsPublic(n.DataAddr()) {
			exposed = append(exposed, problems.NodeName(n.Node))
		}
	}
	if len(exposed) == 0 {
		return nil
	}
	slices.Sort(exposed)
	return []problems.Problem{problems.New(problems.TrafficInClear, "", problems.FirstNames(exposed)).WithHint(problems.TurnWireGuardOn)}
}
