package network

import (
	"context"

	"skep/appliance/keeper"
	"skep/appliance/volumehost/leasekeeper"
	"skep/exec/containers/procs"
	"skep/net/dns"
	"skep/net/gossip"
	"skep/net/presence"
)

// NewKeeperLink returns the node's side of its keeper.
func (p *Network) NewKeeperLink() *keeper.Link {
	return keeper.NewLink(keeper.Config{
		HasLeases:  leasekeeper.Any,
		RunDir:     p.machine.Dir.Join("run"),
		Resolver:   func() *dns.Resolver { return p.Names },
		InSwarm:    func() bool { return p.member.Membership.NodeID() != "" },
		HasSession: func() bool { return p.member.Membership.HasSession() },
		Detach:     func(pid int) error { return procs.MoveToShims(p.machine.Dir.Cgroup(), pid) },
		Logger:     p.logger.With("part", "keeper"),
	})
}

// OpenGossip makes the gossip, which notices a dead node sooner than its session ends.
// This node sends no connections to a node that seems dead, unless its keeper answers. If
// it leads the swarm, its manager is informed.
func (p *Network) OpenGossip(context.Context) error {
	p.Suspects = presence.NewFilter(presence.FilterConfig{
		Ask:      presence.Asker{Port: gossip.Port, Tunnel: p.machine.Tunnel()}.Ask,
		Question: func(node string) presence.Question { return presence.Question{Node: node, Addr: p.Gossip.Addr(node)} },
		Lost:     p.Plane.Suspect,
	})
	p.Gossip = gossip.New(gossip.Config{
		Version: p.machine.Build.Version,
		Seen:    func(node string) { p.member.Membership.CheckVersionOf(node) },
		Tunnel:  p.machine.Tunnel(),
		Changed: func(node string, alive bool) {
			p.member.Membership.Suspect(node, !alive)
			p.Suspects.Suspect(node, !alive)
		},
		Logger: p.logger.With("part", "gossip"),
	})
	return nil
}
