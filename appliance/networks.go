package appliance

import (
	"context"
	"net/netip"

	"skep/appliance/keeper"
	"skep/appliance/membership"
	"skep/appliance/volumehost/leasekeeper"
	"skep/exec/containers/procs"
	"skep/net/dns"
	"skep/net/gossip"
	"skep/net/presence"
)

func (n *node) prepareKernel(ctx context.Context) error {
	n.network.Prepare(ctx, netStackConfig{
		Dir:           n.machine.dir,
		Containers:    n.machine.cfg.Containers,
		Membership:    n.member.membership,
		Keeper:        n.newKeeperLink(),
		InSwarm:       n.member.inSwarm,
		OwnsLink:      n.machine.links.owns,
		ContainerName: n.workloads.containerName,
		Publish:       n.journal.Publish,
		Flaws:         &n.machine.flaws,
		Logger:        n.logger,
	})
	return nil
}

// newKeeperLink returns the node's side of its keeper.
func (n *node) newKeeperLink() *keeper.Link {
	return keeper.NewLink(keeper.Config{
		HasLeases:  leasekeeper.Any,
		RunDir:     n.machine.dir.Join("run"),
		Resolver:   func() *dns.Resolver { return n.network.Names },
		InSwarm:    func() bool { return n.member.membership.NodeID() != "" },
		HasSession: func() bool { return n.member.membership.HasSession() },
		Detach:     func(pid int) error { return procs.MoveToShims(n.machine.dir.Cgroup(), pid) },
		Logger:     n.logger.With("part", "keeper"),
	})
}

// OpenGossip makes the gossip, which notices a dead node sooner than its session ends.
// This node sends no connections to a node that seems dead, unless its keeper answers. If
// it leads the swarm, its manager is informed.
func (p *netStack) OpenGossip(context.Context) error {
	p.Suspects = presence.NewFilter(presence.FilterConfig{
		Ask:      presence.Asker{Port: gossip.Port, Tunnel: tunnelOf(p.cfg.Dir)}.Ask,
		Question: func(node string) presence.Question { return presence.Question{Node: node, Addr: p.Gossip.Addr(node)} },
		Lost:     p.Plane.Suspect,
	})
	p.Gossip = gossip.New(gossip.Config{
		Version: Version,
		Seen:    func(node string) { p.cfg.Membership.CheckVersionOf(node) },
		Tunnel:  tunnelOf(p.cfg.Dir),
		Changed: func(node string, alive bool) {
			p.cfg.Membership.Suspect(node, !alive)
			p.Suspects.Suspect(node, !alive)
		},
		Logger: p.cfg.Logger.With("part", "gossip"),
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
