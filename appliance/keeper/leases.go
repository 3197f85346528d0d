package keeper

import "context"

// Leases is the keeper's work for the leases of volumes, which continues whether or not the node's process is running.
type Leases struct {
	// Any reports whether the node takes part in any lease.
	Any func(runDir string) bool
	// Keep renews and grants leases until ctx ends.
	Keep func(ctx context.Context, runDir string) error
	// AnnounceStop tells the other nodes that this one is being stopped on purpose.
	AnnounceStop func(ctx context.Context, runDir string) error
}

// keepLeases runs [Leases.Keep] for as long as the node takes part in any lease. It reports whether the node does.
func (k *keeper) keepLeases(ctx context.Context) bool {
	leased := k.leases.Any(k.dir)
	k.renewals.set(ctx, leased, func() func(context.Context) error {
		return func(ctx context.Context) error { return k.leases.Keep(ctx, k.dir) }
	})
	return leased
}
