package appliance

import (
	"context"
	"net/netip"

	"skep/appliance/membership"
	"skep/net/gossip"
	"skep/net/presence"
)

// openGossip makes the gossip, which notices a dead node sooner than its session ends.
// This node sends no connections to a node that seems dead, unless its keeper answers. If
// it leads the swarm, its manager is informed.
func (n *node) openGossip(context.Context) error {
	n.network.suspects = presence.NewFilter(presence.FilterConfig{
		Ask: presence.Asker{Port: gossip.Port}.Ask,
		Question: func(node string) presence.Question {
			addr, version := n.gossip.Peer(node)
			// Gossip carries no format level, so the releases without a keeper are named.
			return presence.Question{Node: node, Addr: addr, NoKeeper: version == "88d7017" || version == "00189eb"}
		},
		Lost: n.network.plane.Suspect,
	})
	n.gossip = gossip.New(gossip.Config{
		Version: Version,
		Changed: func(node string, alive bool) {
			n.membership.Suspect(node, !alive)
			n.network.suspects.Suspect(node, !alive)
		},
		Logger: n.logger.With("part", "gossip"),
	})
	return nil
}

// gossipAs converts the membership's list of nodes for the gossip.
func gossipAs(m membership.Gossip) gossip.State {
	s := gossip.State{Cluster: m.Cluster, NodeID: m.Node, Version: m.Version, Keys: m.Keys}
	for _, p := range m.Nodes {
		if addr, err := netip.ParseAddr(p.Addr); err == nil {
			s.Peers = append(s.Peers, gossip.Peer{NodeID: p.NodeID, Addr: addr})
		}
	}
	return s
}
