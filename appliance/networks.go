package appliance

import (
	"context"
	"net/netip"
	"strings"

	"skep/appliance/keeper"
	"skep/appliance/membership"
	"skep/exec/containers/procs"
	"skep/net/dns"
	"skep/net/gossip"
	"skep/net/presence"
)

func (n *node) prepareKernel(ctx context.Context) error {
	n.network.Prepare(ctx, netStackConfig{
		Dir:           n.dir,
		Containers:    n.cfg.Containers,
		Membership:    n.membership,
		Keeper:        n.newKeeperLink(),
		InSwarm:       n.inSwarm,
		OwnsLink:      n.links.owns,
		ContainerName: n.containerName,
		Publish:       n.journal.Publish,
		Flaws:         &n.flaws,
		Logger:        n.logger,
	})
	return nil
}

// newKeeperLink returns the node's side of its keeper.
func (n *node) newKeeperLink() *keeper.Link {
	return keeper.NewLink(keeper.Config{
		RunDir:     n.dir.Join("run"),
		Resolver:   func() *dns.Resolver { return n.network.Names },
		InSwarm:    func() bool { return n.membership.NodeID() != "" },
		HasSession: func() bool { return n.membership.HasSession() },
		Detach:     func(pid int) error { return procs.MoveToShims(n.dir.Cgroup(), pid) },
		Logger:     n.logger.With("part", "keeper"),
	})
}

// openGossip makes the gossip, which notices a dead node sooner than its session ends.
// This node sends no connections to a node that seems dead, unless its keeper answers. If
// it leads the swarm, its manager is informed.
func (n *node) openGossip(context.Context) error {
	n.suspects = presence.NewFilter(presence.FilterConfig{
		Ask: presence.Asker{Port: gossip.Port, Tunnel: tunnelOf(n.dir)}.Ask,
		Question: func(node string) presence.Question {
			addr, version := n.gossip.Peer(node)
			// Gossip carries no format level, so the releases without a keeper are named.
			return presence.Question{Node: node, Addr: addr, NoKeeper: version == "88d7017" || version == "00189eb"}
		},
		Lost: n.network.Plane.Suspect,
	})
	n.gossip = gossip.New(gossip.Config{
		Version: Version,
		Tunnel:  tunnelOf(n.dir),
		Changed: func(node string, alive bool) {
			n.membership.Suspect(node, !alive)
			n.suspects.Suspect(node, !alive)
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

// containerName returns a container's name for the network. The network opens before the
// containers.
func (n *node) containerName(ctx context.Context, id string) string {
	if n.containers == nil {
		return ""
	}
	c, err := n.containers.Inspect(ctx, id, false)
	if err != nil {
		return ""
	}
	return strings.TrimPrefix(c.Name, "/")
}
