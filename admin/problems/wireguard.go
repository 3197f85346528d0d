package problems

import (
	"fmt"
	"strings"
)

// WireGuard between the nodes is optional. Without it, the traffic of containers is not encrypted, and cannot reach a
// node behind NAT. The checks in this file recommend it in those cases, and report tunnels that do not work.

const turnWireGuardOn = "skep swarm update --wireguard  # no task restarts, and no further port is needed"

// clearText finds a swarm without WireGuard whose nodes talk to each other at public addresses.
func clearText(f Facts) []Problem {
	if len(f.Exposed) == 0 {
		return nil
	}
	return []Problem{New(TrafficInClear, "", firstNames(f.Exposed)).WithHint(turnWireGuardOn)}
}

// firstNames lists a few names, and counts the others.
func firstNames(all []string) string {
	const most = 5
	names := strings.Join(all[:min(len(all), most)], ", ")
	if more := len(all) - most; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return names
}

// hidden reports that this node is behind NAT in a swarm without WireGuard.
func hidden(f Facts) []Problem {
	if !f.Machine.behindNAT() {
		return nil
	}
	return []Problem{New(NodeBehindNAT, "", f.Machine.Foreign).WithHint(turnWireGuardOn)}
}

// behindNAT reports whether the managers see this node at an address that its machine does not have (Foreign). It is
// false if the machine lacks the address that the node advertises, and either had it before or is seen at it. That
// case belongs to the check for [AddressGone].
func (m Machine) behindNAT() bool {
	return m.Foreign.IsValid() && (m.Address == nil || !m.Address.had() && m.Address.Advertised != m.Foreign)
}

// silentPeers finds the nodes that are up, and that this one cannot reach through the tunnel.
func silentPeers(f Facts) []Problem {
	if f.Network == nil || len(f.Network.Silent) == 0 {
		return nil
	}
	var names []string
	for _, p := range f.Network.Silent {
		names = append(names, p.To)
	}
	port := f.Network.Silent[0].Port
	return []Problem{New(TunnelSilent, "", strings.Join(names, ", "), port).
		WithDetails(fmt.Sprintf("every manager must accept UDP port %d from all nodes, and every node must be allowed to send to it", port)).
		WithHint("skep network check  # shows the path between each pair of nodes")}
}
