package problems

import (
	"fmt"
	"strings"

	"github.com/moby/moby/api/types/swarm"
)

// TurnWireGuardOn is the hint for traffic that is not encrypted, or cannot reach a node behind NAT.
const TurnWireGuardOn = "skep swarm update --wireguard  # no task restarts, and no further port is needed"

// silentPeers finds the nodes that are up, and that this one cannot reach through the tunnel.
func silentPeers(f Facts) []Problem {
	if f.Network == nil {
		return nil
	}
	var names []string
	for _, p := range f.Network.Silent {
		if !knownDown(f, p.To) {
			names = append(names, p.To)
		}
	}
	if len(names) == 0 {
		return nil
	}
	port := f.Network.Silent[0].Port
	p := New(TunnelSilent, "", strings.Join(names, ", "), port).
		WithDetails("a machine that is off or locked does not respond",
			fmt.Sprintf("otherwise, every manager must accept UDP port %d from all nodes, and every node must be allowed to send to it", port)).
		WithHint("skep network check  # shows the path between each pair of nodes")
	if len(names) == 1 { // a manager drops the report once it knows that this peer is down
		p = p.WithPart(names[0])
	}
	return []Problem{p}
}

// knownDown reports whether there are nodes of that name, and all are down. A node's view and its report lag behind that.
func knownDown(f Facts, host string) (down bool) {
	for _, n := range f.Nodes {
		if NodeName(n) != host {
			continue
		}
		if n.Status.State != swarm.NodeStateDown {
			return false
		}
		down = true
	}
	return down
}
