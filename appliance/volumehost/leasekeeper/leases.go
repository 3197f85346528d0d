// Package leasekeeper is the work of the keeper process for swarm volumes.
//
// A volume that can fail over has a lease, and its tasks are killed unless the lease is renewed (net/lease). A
// restart of the node's process must not have that effect. So the renewals are exchanged by the keeper, the small
// process that runs next to the node's and outlives it. It renews the leases of the node's volumes, and grants leases for
// the volumes whose standby is on this node. The lease keys are the only keys that it holds. It also reports failed disks.
package leasekeeper

import (
	"context"
	"sync"
	"time"

	"skep/appliance/keeper"
	"skep/net/gossip"
	"skep/net/lease"
	"skep/net/link"
	"skep/store/pace"
)

// retryPause is the time after which a warden that has failed is started again.
const retryPause = 500 * time.Millisecond

// Leases returns the functions that the keeper calls.
func Leases() keeper.Leases { return keeper.Leases{Any: Any, Keep: keep, AnnounceStop: AnnounceStop} }

// Any reports whether the node takes part in any lease.
func Any(runDir string) bool { return len(lease.In(runDir).Volumes()) > 0 }

// keep runs a [lease.Warden], which asks for renewals and grants them, and watches the homes' disks until ctx ends.
func keep(ctx context.Context, runDir string) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { _ = watchHomes(ctx, runDir) }) // it ends only with ctx
	w := lease.NewWarden(lease.In(runDir))
	for {
		// Tasks stop without the warden, so it is started again after any error.
		_ = w.Run(ctx, gossip.Port, link.TunnelIn(runDir))
		if err := pace.Pause(ctx, retryPause); err != nil {
			return err
		}
	}
}
