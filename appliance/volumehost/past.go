package volumehost

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"skep/exec/room"
	"skep/exec/treesync"
	"skep/exec/volumes"
)

// The earlier states of a standby must outlast the moment at which it becomes the home. Where the disk has the room, a
// standby therefore keeps a base, a second tree on which the states can stand (see treesync). When the standby becomes
// the home, base and states are renamed to a [volumes.Past], which ages, and gives way like all earlier states.

const (
	// baseWait is how long a new home waits for a base that is still being built. Its tasks wait, too.
	baseWait = 2 * time.Second
	// syncWait is how long each sync of a move waits for it. The tasks run, but the copy ages.
	syncWait = 5 * time.Second
)

// baseBuild is a base that is being built in the background.
type baseBuild struct {
	// since is the instant of the copy when the build began. That state is kept until the base has been updated.
	since int64
	// isRetry is set if the build before it has failed, or its base has given way at once.
	isRetry bool
	cancel  context.CancelFunc
	done    chan struct{}
}

// baseBuilds has the last build of each copy by the volume's ID, until the next sync has seen its end.
type baseBuilds struct{ byID sync.Map }

func (bs *baseBuilds) of(id string) *baseBuild {
	stored, _ := bs.byID.Load(id)
	b, _ := stored.(*baseBuild)
	return b
}

// end cancels a build that takes longer than patience, and waits for it.
func (bs *baseBuilds) end(id string, patience time.Duration) {
	if b := bs.of(id); b != nil {
		defer time.AfterFunc(patience, b.cancel).Stop()
		<-b.done
		bs.byID.CompareAndDelete(id, b)
	}
}

// holdsUpMove reports whether a move needs another sync before its tasks stop, and gives the build some time. Only the
// sync after the build's end brings the base up to date. A retry is not waited for, or the move might never end.
func (bs *baseBuilds) holdsUpMove(ctx context.Context, id string) bool {
	b := bs.of(id)
	if b == nil || b.isRetry {
		return false
	}
	select {
	case <-b.done:
	case <-ctx.Done():
	case <-time.After(syncWait):
	}
	return true
}

// stop cancels a build, and waits for it until ctx ends. The disk may hang.
func (bs *baseBuilds) stop(ctx context.Context, id string) {
	if b := bs.of(id); b != nil {
		b.cancel()
		select {
		case <-b.done:
		case <-ctx.Done():
		}
	}
}

// tendBase brings the base of a copy up to date after a sync, or begins to build one. size is the copy's. The caller
// holds the lane receiving.
func (h *history) tendBase(ctx context.Context, held volumes.Held, size treesync.Totals) error {
	last := h.bases.of(held.ID)
	if last != nil {
		select {
		case <-last.done:
			h.bases.end(held.ID, 0)
		default:
			return nil
		}
	}
	dir := treesync.ReplicaDir(held.Data)
	guard := treesync.ReplicaRoom{Dir: h.volumes.Dir()}
	// The request ends if the home is lost now, and that is when the base is needed.
	ctx = context.WithoutCancel(ctx)
	err := h.lanes.run(ctx, held.ID, basing, false, func(ctx context.Context) error { return dir.UpdateBase(ctx, guard) })
	if err == nil {
		return nil
	}
	if !errors.Is(err, treesync.ErrNoBase) {
		return errors.Join(err, dir.Base().Delete())
	}
	if !guard.Ample(size) {
		return dir.Base().Delete()
	}
	since, err := dir.Note()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	b := &baseBuild{since: held.Taken, isRetry: last != nil, cancel: cancel, done: make(chan struct{})}
	h.bases.byID.Store(held.ID, b)
	go func() { // ends with the build, or by baseBuilds.end
		defer close(b.done)
		defer cancel()
		err := h.lanes.run(ctx, held.ID, basing, false, func(ctx context.Context) error { return dir.BuildBase(ctx, since, guard) })
		if err != nil && ctx.Err() == nil {
			h.log.WarnContext(ctx, "could not build the base snapshot that preserves a volume's earlier states", "volume", held.Name, "err", err)
		}
	}()
	return nil
}

// dropBase deletes the base of a copy. The earlier states stay.
func (h *history) dropBase(ctx context.Context, dir volumes.Held) error {
	defer h.volumes.Deletions.Begin()()
	base := treesync.ReplicaDir(dir.Data).Base()
	if dir.Role != volumes.Copy {
		return base.Delete() // it was set aside, so nothing updates it
	}
	return h.lanes.alone(ctx, dir.ID, []lane{basing}, base.Delete)
}

// spareBases returns the bases, which give way before any earlier state does.
func (h *history) spareBases() (all []room.Spare) {
	for _, dir := range append(h.volumes.Held(), h.volumes.Asides()...) {
		if base := string(treesync.ReplicaDir(dir.Data).Base()); exists(base) {
			drop := func(ctx context.Context) error { return h.dropBase(ctx, dir) }
			all = append(all, spare(room.Base, dir.Name, base, drop))
		}
	}
	return all
}

// keepPast detaches the earlier states from a copy that is about to become the home at ref. The tasks matter more
// than the states, so a failure is only logged.
func (h *history) keepPast(ctx context.Context, ref volumes.Ref) {
	held, ok := h.volumes.Slot(ref.ID, volumes.Copy)
	dir := treesync.ReplicaDir(held.Data)
	isOwnCopy := ok && held.Role == volumes.Copy && held.Name == ref.Name
	if !isOwnCopy || !dir.KeepsEarlier() {
		return
	}
	h.bases.end(ref.ID, baseWait)
	err := h.lanes.alone(ctx, ref.ID, []lane{basing}, func() error {
		return dir.Detach(context.WithoutCancel(ctx), h.volumes.PastDir(ref), treesync.ReplicaRoom{Dir: h.volumes.Dir()})
	})
	if err != nil {
		h.log.WarnContext(ctx, "could not keep the earlier states of a standby copy while promoting it", "volume", ref.Name, "err", err)
	}
}

// treeOf returns the tree from which the states of a past are differences. It has no role.
func treeOf(p volumes.Past) volumes.Held {
	return volumes.Held{Ref: volumes.Ref{ID: p.ID, Name: p.Name}, Data: string(treesync.Detached(p.Dir))}
}

// sparePasts returns the pasts as wholes. Most of their room is that of the tree, which their last state still needs.
func (h *history) sparePasts() (all []room.Spare) {
	for _, p := range h.volumes.Pasts() {
		drop := func(context.Context) error { return h.volumes.DropPast(p) }
		all = append(all, spare(room.EarlierState, p.Name, treeOf(p).Data, drop))
	}
	return all
}

// dropPasts deletes the pasts of a volume.
func (h *history) dropPasts(id string) (err error) {
	for _, p := range h.volumes.Pasts() {
		if p.ID == id {
			err = errors.Join(err, h.volumes.DropPast(p))
		}
	}
	return err
}

// agePasts deletes the pasts whose states are all too old, and the bases of copies that were set aside.
func (h *history) agePasts(ctx context.Context, now time.Time) (err error) {
	pasts := h.volumes.Pasts()
	var wanted []int64 // of all volumes, since a group can only go back to an instant that each still has
	for _, p := range pasts {
		wanted = append(wanted, unexpired(moments(statesOf(treeOf(p))), now.UnixNano())...)
	}
	for _, p := range pasts {
		if !slices.ContainsFunc(statesOf(treeOf(p)), func(e earlier) bool { return slices.Contains(wanted, e.Taken) }) {
			err = errors.Join(err, h.volumes.DropPast(p))
		}
	}
	for _, aside := range h.volumes.Asides() {
		err = errors.Join(err, h.dropBase(ctx, aside))
	}
	return err
}
