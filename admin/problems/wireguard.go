package problems

import (
	"fmt"
	"strings"

	"github.com/moby/moby/api/types/swarm"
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

// relayedManagers finds the managers that could not carry this node's traffic if its relay were lost.
func relayedManagers(f Facts) (all []Problem) {
	for _, p := range f.Machine.RelayedManagers {
		if _, isReported := f.Machine.LostManagers[p.To]; !isReported {
			all = append(all, New(TunnelRelayed, "", p.To, p.Port).WithPart(p.To).
				WithDetails("allow that port in the firewall of "+p.To).WithHint("skep network check  # shows the path between each pair of nodes"))
		}
	}
	return all
}

// knownDown reports whether there are nodes of that name, and all are down. A node's view and its report lag behind that.
func knownDown(f Facts, host string) (down bool) {
	for _, n := range f.Nodes {
		if name(n) != host {
			continue
		}
		if n.Status.State != swarm.NodeStateDown {
			return false
		}
		down = true
	}
	return down
}
