package volumehost

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/durable"
	"skep/store/errkind"
	rules "skep/store/volumes"
)

// After a failure, a user may have to choose the data with which a volume continues. A piece ([rules.Piece]) is any
// candidate on a node, one row of "skep volume ls --all": the volume's own directory, a copy, a mirror, an earlier
// state of a copy, or a directory that was set aside, which means renamed to a local volume. This file lists the
// pieces, prepares the one that a user has promoted, and deletes one that a user discards.

// measureFor is how long one request measures pieces. The rest stay unmeasured.
const measureFor = 15 * time.Second

// Pieces implements [volumerpc.Node]. It lists every directory with data on this node, also those that
// the swarm does not use, so that a user can choose the one with which a volume goes on.
func (h *Host) Pieces(ctx context.Context, m volumerpc.Measure) (all []rules.Piece) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(m.HomesFor, measureFor))
	defer cancel()
	if m.All {
		h.listed.Store(new(time.Now())) // see timeToChoose
	}
	if err := h.volumes.EndRehearsal(); err != nil {
		h.log.WarnContext(ctx, "could not convert the volumes of a restore test to local volumes", "err", err)
	}
	for _, p := range h.volumes.Pieces() {
		out := rules.Piece{
			Key: p.Key, Role: rules.Role(p.Role), ID: p.ID, Name: p.Name, Epoch: p.Epoch, Lineage: p.Lineage, Volume: p.Volume,
			Taken: p.Taken, Empty: p.Empty(), BeforeLoss: p.BeforeLoss, Size: unmeasured.Size, Files: unmeasured.Files,
		}
		if p.Role == volumes.Mirror {
			out.Taken = h.takenOf(p.ID)
		}
		mountable := p.Volume != ""
		out.Whole = out.Taken != 0 || mountable
		askedAsHome := m.HomesFor > 0 && p.Role == volumes.Home
		askedByName := m.Name == p.Name || slices.Contains(m.More, p.Name)
		if m.All || askedAsHome || askedByName {
			if size, last, err := treesync.LastWrite(ctx, p.Data); err == nil {
				out.Size = size.Size
				out.Files = size.Files
				out.Written = last.UnixNano()
			}
		}
		all = append(all, out)
	}
	return h.appendEarlierStates(all)
}

// prepareForPromotion sets aside the piece with the given key, because the store can make such data the volume's home
// only from a local volume. If the node crashes before the activation, the user finds the data in that local volume.
// The caller holds the lanes of ref, so no other request works on that volume.
func (h *Host) prepareForPromotion(ctx context.Context, ref volumes.Ref, key string) error {
	pieces := h.volumes.Pieces()
	i := slices.IndexFunc(pieces, func(p volumes.Piece) bool { return p.Key == key })
	if i < 0 { // no directory has the key, so it may be that of an earlier state
		for _, e := range h.allStates() {
			if e.key() == key {
				return h.setStateAside(ctx, e, false)
			}
		}
		return nil // the activation reports that the piece is gone
	}
	p := pieces[i]
	switch {
	case p.Role == volumes.Mirror:
		// Only this volume's own mirror can be used: we hold its lane, so no snapshot changes it now.
		consistent := p.ID == ref.ID && h.takenOf(p.ID) != 0
		if !consistent {
			return errkind.Errorf(errdefs.ErrFailedPrecondition, "the mirror of volume %s is no longer a consistent snapshot", p.Name)
		}
		// A mirror is never synced, and a home must survive a power cut.
		if err := durable.SyncDisk(p.Data); err != nil {
			return err
		}
		return h.volumes.SetMirrorAside(p.Ref)
	case p.Role == volumes.Aside, p.Role == volumes.Local:
		return nil // it is a local volume already
	case p.ID == ref.ID:
		return nil // the volume's own directories have other origins, so the activation refuses it
	default:
		// It has another ID, so it belongs to a volume of a former swarm.
		return h.setAside(ctx, volumerpc.Ref(p.Ref), volumerpc.Role(p.Role), false)
	}
}

// Discard implements [volumerpc.Node]. It deletes data that was set aside, or the state before a loss
// that still depends on its copy. A key names the same data for ever, so a late request does no harm.
func (h *history) Discard(ctx context.Context, key string) error {
	if h.isPrepared(key) {
		return errkind.Errorf(errdefs.ErrConflict, "cannot delete data that 'skep volume promote' is about to use: if the promotion has failed, try again in a minute")
	}
	for _, held := range h.histories() {
		if e, pinned := pinnedState(held); pinned && e.key() == key {
			// Remove the pin. The state becomes an ordinary earlier state, which is deleted in time like the others.
			err := h.lanes.run(ctx, held.ID, receiving, false, func(context.Context) error { return writeLoss(held, loss{At: knownLoss(held).At}) })
			if err != nil {
				return err
			}
		}
	}
	p, found := h.asideWith(key)
	switch {
	case !found:
		return nil
	case p.Role != volumes.Aside:
		return errkind.Errorf(errdefs.ErrFailedPrecondition, "cannot delete that data of volume %s: only data of the kind 'set aside' or 'before a loss' can be discarded", p.Name)
	}
	return h.volumes.Remove(ctx, p.Volume, false)
}
