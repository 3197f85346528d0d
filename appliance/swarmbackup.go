package appliance

import (
	"context"

	"skep/appliance/swarmbackup"
	"skep/appliance/wire/volumerpc"
	"skep/store"
)

// stateSaver returns the leader's loop that backs the state and the images up.
func stateSaver(n *node) swarmbackup.Saver {
	return swarmbackup.Saver{
		Write: n.membership.BackupFor, Images: n.imageIndex, ExportImage: n.transfers.Export, Logger: n.logger.With("part", "backups"),
	}
}

// volumeClient returns the way to the volumes of all nodes. In a rehearsal they only read from targets.
func volumeClient(n *node) *volumerpc.Client {
	c := volumerpc.NewClient(n.membership.Connect)
	c.ReadOnly = n.membership.Rehearsal
	return c
}

// unlessRehearsal returns a loop of a manager that does nothing in a rehearsal.
func unlessRehearsal(n *node, run func(context.Context, store.Proposer) error) func(context.Context, store.Proposer) error {
	return func(ctx context.Context, p store.Proposer) error {
		if !n.membership.Rehearsal() {
			return run(ctx, p)
		}
		<-ctx.Done()
		return ctx.Err()
	}
}
