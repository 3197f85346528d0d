package managerrole

import (
	"cmp"
	"context"
	"errors"
	"os"

	"skep/appliance/membership/address"
	"skep/pki/identity"
	"skep/store/ident"
	"skep/store/replica"
)

// beforeSuffix ends the name of a replica from which a forced recovery has made the next.
const beforeSuffix = ".before-recovery"

// Recover makes this replica the only one of its swarm, in a new epoch. From then on the
// other managers' replicas are not valid any more. The old replica stays beside the new
// one, for inspection. Empty addresses in as stay as they were.
func (d *RaftDir) Recover(ctx context.Context, as address.Requested) error {
	st := d.Keys.State()
	to := ident.NewID()
	err := replica.Recover(ctx, d.Replica(st.RaftID, st), d.Replica(to, st))
	for _, aside := range d.Aside(st) {
		if err != nil { // its replacement never got the state
			err = replica.Recover(ctx, aside, d.Replica(to, st))
		}
	}
	if err != nil {
		return err
	}
	// From here on this node belongs to the new epoch, and refuses managers of the old.
	err = d.Keys.Update(func(st *identity.State) error {
		st.Epoch++
		st.RaftID = to
		st.Peers = nil // they are of the old epoch
		st.ListenAs, st.AdvertiseAs = cmp.Or(as.Listen, st.ListenAs), cmp.Or(as.Advertise, st.AdvertiseAs)
		st.DataPathAs = cmp.Or(as.DataPath, st.DataPathAs)
		return nil
	})
	if err != nil {
		return err
	}
	// The name tells the replica that the recovery began from, which goes with the node's
	// membership, from one that somebody has copied here.
	if from := d.ReplicaDir(st.RaftID); st.RaftID != "" {
		if err := os.Rename(from, from+beforeSuffix); err != nil && !errors.Is(err, os.ErrNotExist) {
			d.Logger.WarnContext(ctx, "could not rename the Raft data directory from before the recovery", "err", err)
		}
	}
	// A damaged replica may have changes that the new one lacks, so it is never removed as
	// replaced. And no later recovery must go back to it.
	for _, aside := range d.Aside(st) {
		if err := d.KeepEarlier(aside.Dir); err != nil {
			d.Logger.WarnContext(ctx, "could not rename a damaged Raft data directory", "err", err)
		}
	}
	return nil
}
