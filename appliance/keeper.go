package appliance

import (
	"context"

	"skep/appliance/keeper"
	"skep/exec/containers"
	"skep/net/dns"
)

// newKeeperLink returns the node's side of its keeper.
func (n *node) newKeeperLink() *keeper.Link {
	return keeper.NewLink(keeper.Config{
		RunDir:     n.dir.Join("run"),
		Resolver:   func() *dns.Resolver { return n.network.names },
		InSwarm:    func() bool { return n.membership.NodeID() != "" },
		HasSession: func() bool { return n.membership.HasSession() },
		Detach:     func(pid int) error { return containers.MoveToShims(n.dir.Cgroup(), pid) },
		Logger:     n.logger.With("part", "keeper"),
	})
}

// takeOverNames continues the name servers that the keeper of an earlier process has.
func (n *node) takeOverNames(ctx context.Context) error {
	if err := n.network.keeper.TakeOver(); err != nil {
		// The name servers get new sockets.
		n.logger.WarnContext(ctx, "could not take over the containers' name servers", "err", err)
	}
	return nil
}
