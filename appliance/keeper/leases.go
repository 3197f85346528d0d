package keeper

import (
	"context"

	"skep/net/gossip"
	"skep/net/lease"
	"skep/net/link"
	"skep/store/pace"
)

// A volume that can fail over has a lease, and its tasks are killed unless the lease is renewed (net/lease). A
// restart of the node's process must not have that effect. So the renewals are exchanged by the keeper, the small
// process that runs beside the node's and outlives it.

func hasLeases(runDir string) bool { return len(lease.In(runDir).Volumes()) > 0 }

// keepLeases runs a [lease.Warden], which asks for renewals and grants them, for as long as the node takes part in
// any lease. It reports whether the node does.
func (k *keeper) keepLeases(ctx context.Context) bool {
	leased := hasLeases(k.dir)
	k.leases.set(ctx, leased, func() func(context.Context) error {
		w := lease.NewWarden(lease.In(k.dir))
		return func(ctx context.Context) error {
			for {
				// Tasks stop without the warden, so it is started again after any error.
				_ = w.Run(ctx, gossip.Port, link.TunnelIn(k.dir))
				if err := pace.Pause(ctx, tickInterval); err != nil {
					return err
				}
			}
		}
	})
	k.homes.set(ctx, leased, func() func(context.Context) error {
		return func(ctx context.Context) error { return watchHomes(ctx, k.dir) }
	})
	return leased
}
