package appliance

import (
	"context"

	"skep/appliance/swarmbackup"
	"skep/appliance/wire/volumerpc"
	"skep/store"
)

// stateSaver returns the leader's loop that backs up the swarm's state, and the images that no registry has.
func stateSaver(n *node) swarmbackup.Saver {
	return swarmbackup.Saver{
		Write: n.membership.BackupFor, Images: n.imageIndex, ExportImage: n.transfers.Export, Logger: n.logger.With("part", "backups"),
	}
}

// volumeClient returns the client for requests about the volumes on any node. In a rehearsal it only reads from
// backup targets.
func volumeClient(n *node) *volumerpc.Client {
	c := volumerpc.NewClient(n.membership.Connect)
	c.ReadOnly = n.membership.Rehearsal
	return c
}

// unlessRehearsal wraps a manager's loop so that it does nothing in a rehearsal. That is a swarm which was restored
// from a backup for practice: it has the real swarm's secrets, so it must not act on the outside world.
func unlessRehearsal(n *node, run func(context.Context, store.Proposer) error) func(context.Context, store.Proposer) error {
	return func(ctx context.Context, p store.Proposer) error {
		if !n.membership.Rehearsal() {
			return run(ctx, p)
		}
		<-ctx.Done()
		return ctx.Err()
	}
}
