package volumehost

import (
	"context"
	"errors"
	"time"

	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/durable"
	"skep/store/pace"
)

// A home that returns after a failover is set aside, since it may have writes that no copy has got. The last sync of a
// shutdown therefore seals it. If the seal is intact at its return, it becomes a copy of that sync instead, and the
// leader judges it by its lineage like any other: it is still set aside if the new home does not descend from that sync.

// sealTimeout is how long seals may delay a last sync, which matters more.
const sealTimeout = 10 * time.Second

// stampsForSeals is called before a snapshot. It returns the digests of the homes that may fail over, and whose writers
// have stopped for a shutdown, by the volume's ID.
func (sn *sender) stampsForSeals(ctx context.Context, homes []volumes.Held) map[string]string {
	ending := sn.leases.Shutdown()
	if ending == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sealTimeout)
	defer cancel()
	all := map[string]string{}
	for _, home := range homes {
		if ending.Stopped[home.ID] == 0 || sn.leases.dir.State(home.ID).Term == "" {
			continue
		}
		if digest, err := settledStamps(ctx, home.Data); err != nil {
			sn.log.InfoContext(ctx, "could not record a volume's fingerprint at shutdown, so its data cannot be reused as a copy after a failover", "volume", home.Name, "err", err)
		} else {
			all[home.ID] = digest
		}
	}
	return all
}

// settledStamps returns a digest that any later write changes, also one by a process outside of containers.
func settledStamps(ctx context.Context, dir string) (string, error) {
	digest, settled, err := treesync.Stamps(ctx, dir)
	if err == nil {
		err = pace.Pause(ctx, time.Until(settled))
	}
	if err != nil {
		return "", err
	}
	synced := make(chan error, 1)
	go func() { synced <- durable.SyncDisk(dir) }() // it cannot be interrupted
	select {
	case err = <-synced:
		return digest, err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// seal notes that a home equals a snapshot, unless stamps is empty. The sync continues without a seal, too.
func (sn *sender) seal(ctx context.Context, s *snapshot, stamps string) {
	if stamps == "" {
		return
	}
	if err := sn.volumes.Seal(s.home.Ref, volumes.Seal{Taken: s.note.Taken, Lineage: s.note.Lineage, Stamps: stamps}); err != nil {
		sn.log.InfoContext(ctx, "could not record a volume's fingerprint at shutdown, so its data cannot be reused as a copy after a failover", "volume", s.home.Name, "err", err)
	}
}

// demoteSealed turns a former home into a copy, and fails unless its seal is intact.
func (h *Host) demoteSealed(ctx context.Context, home volumes.Held) error {
	return h.changeRole(ctx, home.Ref, volumes.Home, func() error {
		digest, _, err := treesync.Stamps(ctx, home.Data)
		if err != nil {
			return err
		}
		if digest != home.Seal.Stamps {
			return errors.New("its files have changed since its last sync")
		}
		last := note{Epoch: home.Epoch, Taken: home.Seal.Taken, Lineage: home.Seal.Lineage, Bare: home.LeftEmpty}
		if err = treesync.Adopt(home.Data, last.encode()); err != nil {
			return err
		}
		return h.volumes.DemoteSealed(home.Ref, home.Seal)
	})
}
