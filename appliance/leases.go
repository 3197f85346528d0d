package appliance

import (
	"context"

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
