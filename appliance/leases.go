package appliance

import (
	"context"

	"skep/net/gossip"
	"skep/net/lease"
)

// leasesOf returns the directory with the node's leases. A volume that can fail over has a lease, which stops its
// tasks when their node is cut off from the swarm (net/lease).
func leasesOf(n *node) lease.Dir { return lease.In(n.dir.Join("run")) }

// leaverOf returns the function that is called when the node leaves its swarm. It takes the containers out of the
// swarm, and ends the node's leases, which belong to that swarm.
func leaverOf(n *node) func(context.Context) {
	return func(ctx context.Context) {
		n.containers.LeaveSwarm(ctx)
		if err := leasesOf(n).Clear(); err != nil {
			n.logger.WarnContext(ctx, "could not end the leases of volumes", "err", err)
		}
	}
}

// closedToWriters returns the function that says whether nothing may begin to write to a volume of the swarm.
func closedToWriters(n *node) func(id string) bool {
	return func(id string) bool { return leasesOf(n).Lapsed(id) || n.volumeHost != nil && n.volumeHost.ShutsDown() }
}

// announcerOf returns the function that tells the other side of each lease that this machine is ending. It needs
// the data directory, but no keys.
func announcerOf(n *node) func(context.Context, func()) {
	return func(ctx context.Context, handOver func()) {
		news, err := leasesOf(n).NoteShutdown()
		if err != nil {
			n.logger.WarnContext(ctx, "could not note the shutdown in the leases of volumes", "err", err)
		}
		handOver()
		if !news {
			return
		}
		// The keeper may be of an earlier version. This is long enough for three datagrams, of which one has to arrive.
		sending, cancel := context.WithTimeout(ctx, 3*lease.Interval)
		defer cancel()
		_ = lease.NewWarden(leasesOf(n)).Run(sending, gossip.Port, tunnelOf(n.dir)) // it ends only with an error
	}
}
