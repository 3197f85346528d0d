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
	"skep/store/errkind"
	rules "skep/store/volumes"
)

// After a failure, a user may have to choose the data with which a volume continues. A data directory ([rules.DataDir])
// is any candidate on a node, one row of "skep volume ls --all": the volume's own directory, a copy, an earlier
// state of a copy, or a directory that was set aside, which means renamed to a local volume. This file lists the
// data directories, prepares the one that a user has promoted, and deletes one that a user discards.

// measureFor is how long one request measures data directories. The rest stay unmeasured.
const measureFor = 15 * time.Second

// DataDirs implements [volumerpc.Node]. It lists every directory with data on this node, also those that
// the swarm does not use, so that a user can choose the one with which a volume goes on.
func (h *Host) DataDirs(ctx context.Context, m volumerpc.Measure) (all []rules.DataDir) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(m.HomesFor, measureFor))
	defer cancel()
	if err := h.volumes.EndRehearsal(); err != nil {
		h.log.WarnContext(ctx, "could not convert the volumes of a restore test to local volumes", "err", err)
	}
	for _, d := range h.volumes.DataDirs() {
		out := rules.DataDir{
			Key: d.Key, Role: rules.Role(d.Role), ID: d.ID, Name: d.Name, Epoch: d.Epoch, Lineage: d.Lineage, Volume: d.Volume,
			Taken: d.Taken, Empty: d.Empty(), BeforeLoss: d.BeforeLoss, Size: unmeasured.Size, Files: unmeasured.Files,
		}
		mountable := d.Volume != ""
		out.Whole = out.Taken != 0 || mountable
		askedAsHome := m.HomesFor > 0 && d.Role == volumes.Home
		askedByName := m.Name == d.Name || slices.Contains(m.More, d.Name)
		if m.All || askedAsHome || askedByName {
			if size, last, err := treesync.LastWrite(ctx, d.Data); err == nil {
				out.Size = size.Size
				out.Files = size.Files
				out.Written = last.UnixNano()
			}
		}
		all = append(all, out)
	}
	all = h.appendEarlierStates(all)
	if m.All {
		h.listed.add(all)
	}
	return all
}

// prepareForPromotion sets aside the data directory with the given key, because the store can make such data the
// volume's home only from a local volume. If the node crashes before the activation, the user finds the data in that
// local volume. The caller holds the lanes of ref, so no other request works on that volume.
func (h *Host) prepareForPromotion(ctx context.Context, ref volumes.Ref, key string) error {
	dirs := h.volumes.DataDirs()
	i := slices.IndexFunc(dirs, func(d volumes.DataDir) bool { return d.Key == key })
	if i < 0 { // no directory has the key, so it may be that of an earlier state
		for _, e := range h.allStates() {
			if e.key() == key {
				return h.setStateAside(ctx, e, false)
			}
		}
		return nil // the activation reports that the data directory is gone
	}
	d := dirs[i]
	switch {
	case d.Role == volumes.Aside, d.Role == volumes.Local:
		return nil // it is a local volume already
	case d.ID == ref.ID:
		return nil // the volume's own directories have other origins, so the activation refuses it
	default:
		// It has another ID, so it belongs to a volume of a former swarm.
		return h.setAside(ctx, volumerpc.Ref(d.Ref), volumerpc.Role(d.Role), false)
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
	d, found := h.asideWith(key)
	switch {
	case !found:
		return nil
	case d.Role != volumes.Aside:
		return errkind.Errorf(errdefs.ErrFailedPrecondition, "cannot delete that data of volume %s: only data of the kind 'set aside' or 'before a loss' can be discarded", d.Name)
	}
	return h.volumes.Remove(ctx, d.Volume, false)
}
