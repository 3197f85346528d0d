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
//
// A base has only the files that change. It gets the others before a move, or else when it has become a past.

const (
	// baseWait is how long a new home waits for a base that is still being built, and then for the files that its past is
	// missing. Its tasks wait, too.
	baseWait = 2 * time.Second
	// syncWait is how long each sync of a move waits for it. The tasks run, but the copy ages.
	syncWait = 5 * time.Second
	// baseMemory is how long a base keeps a file after its last change, and all files after the last sync of a move.
	baseMemory = 27 * time.Hour
)

// baseBuild is a base that is being built in the background.
type baseBuild struct {
	// since is the instant of the copy when the build began. That state is kept until the base has been updated.
	since int64
	// isRetry is set if the build before it has failed, or its base has given way at once.
	isRetry bool
	// complete is set if the base is to get all files.
	complete bool
	cancel   context.CancelFunc
	done     chan struct{}
}

// baseBuilds has the last build of each copy by the volume's ID, until the next sync has seen its end.
type baseBuilds struct{ byID sync.Map }

func (bs *baseBuilds) of(id string) *baseBuild {
	stored, _ := bs.byID.Load(id)
	b, _ := stored.(*baseBuild)
	return b
}

// start runs a build in the background.
func (bs *baseBuilds) start(ctx context.Context, id string, b *baseBuild, build func(context.Context)) {
	ctx, b.cancel = context.WithCancel(context.WithoutCancel(ctx))
	b.done = make(chan struct{})
	bs.byID.Store(id, b)
	go func() { // ends with the build, or by end or stop
		defer close(b.done)
		defer b.cancel()
		build(ctx)
	}()
}

// await gives a build some time to end.
func (b *baseBuild) await(ctx context.Context, patience time.Duration) {
	select {
	case <-b.done:
	case <-ctx.Done():
	case <-time.After(patience):
	}
}

func (b *baseBuild) hasEnded() bool {
	select {
	case <-b.done:
		return true
	default:
		return false
	}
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
	b.await(ctx, syncWait)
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

// wantsCompleteBase reports whether the base of a copy is to have all files. The leader may make other syncs between those
// of a move.
func (h *history) wantsCompleteBase(id string) bool {
	stored, _ := h.moving.Load(id)
	last, isTarget := stored.(time.Time)
	return isTarget && time.Since(last) < baseMemory || treesync.CanClone(h.volumes.Dir())
}

// tendBase brings the base of a copy up to date after a sync, and begins to build what it is missing. size is the copy's.
// The caller holds the lane receiving.
func (h *history) tendBase(ctx context.Context, held volumes.Held, size treesync.Totals) error {
	last := h.bases.of(held.ID)
	if last != nil && !last.hasEnded() {
		return nil
	}
	h.bases.end(held.ID, 0)
	dir := treesync.ReplicaDir(held.Data)
	guard := treesync.ReplicaRoom{Dir: h.volumes.Dir()}
	// The request ends if the home is lost now, and that is when the base is needed.
	ctx = context.WithoutCancel(ctx)
	err := h.lanes.run(ctx, held.ID, basing, false, func(ctx context.Context) error { return dir.UpdateBase(ctx, time.Now().Add(-baseMemory), guard) })
	isMissing := errors.Is(err, treesync.ErrNoBase)
	if err != nil && !isMissing {
		return errors.Join(err, dir.Base().Delete())
	}
	state, stateErr := dir.BaseState()
	since, err := dir.Note()
	if err = errors.Join(stateErr, err); err != nil {
		return err
	}
	b := &baseBuild{since: held.Taken, isRetry: last != nil && (isMissing || last.complete), complete: h.wantsCompleteBase(held.ID)}
	// A complete base is left from a move that was abandoned, or from Skep 1.2.
	again := isMissing || state.Complete && !b.complete
	if again && !guard.Ample(treesync.Totals{Files: 2 * size.Files}) { // the mirror of a new home needs as many inodes
		return dir.Base().Delete()
	}
	if fills, _ := b.fills(state, guard); !again && !fills {
		return nil
	}
	h.bases.start(ctx, held.ID, b, func(ctx context.Context) {
		err := h.lanes.run(ctx, held.ID, basing, false, func(ctx context.Context) error { return b.run(ctx, dir, since, again, guard) })
		if err != nil && ctx.Err() == nil {
			h.log.WarnContext(ctx, "could not build the base snapshot that preserves a volume's earlier states", "volume", held.Name, "err", err)
		}
	})
	return nil
}

// fills reports whether the build is to save any of the files that a base is missing, and whether all of them. The changing
// files must fit twice, because a new home also mirrors them.
func (b *baseBuild) fills(base treesync.BaseState, guard treesync.ReplicaRoom) (some, all bool) {
	all = b.complete && !base.Complete && guard.Ample(treesync.Totals{Size: 2*base.Changing + base.Idle})
	return all || base.Changing > 0 && guard.Ample(treesync.Totals{Size: 2 * base.Changing}), all
}

// run fills the base of a copy whose note is since. With again, it first replaces it with a new one.
func (b *baseBuild) run(ctx context.Context, dir treesync.ReplicaDir, since []byte, again bool, guard treesync.ReplicaRoom) error {
	if again {
		if err := dir.BuildBase(ctx, since, guard); err != nil {
			return err
		}
	}
	state, err := dir.BaseState()
	if some, all := b.fills(state, guard); err == nil && some {
		return dir.FillBase(ctx, all, guard)
	}
	return err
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
	past := volumes.Past{ID: ref.ID, Name: ref.Name, Dir: h.volumes.PastDir(ref)}
	detached := make(chan struct{})
	copying, copied := context.WithCancel(ctx)
	defer copied()
	b := new(baseBuild)
	// All of it runs as a build, so that agePasts never sees the past without its states and without a build.
	h.completions.start(ctx, past.Dir, b, func(ctx context.Context) {
		defer h.completions.byID.Delete(past.Dir)
		var rest *treesync.Completion
		err := h.lanes.alone(ctx, ref.ID, []lane{basing}, func() (err error) {
			rest, err = dir.Detach(context.WithoutCancel(ctx), past.Dir, treesync.ReplicaRoom{Dir: h.volumes.Dir()})
			return err
		})
		close(detached)
		if rest != nil {
			err = h.completePast(ctx, past, rest, copied)
		}
		if err != nil {
			h.log.WarnContext(ctx, "could not keep the earlier states of a standby copy while promoting it", "volume", ref.Name, "err", err)
		}
	})
	<-detached
	b.await(copying, baseWait)
}

// completePast saves the files that a past is missing. Its states need all of them, so it is deleted if that fails.
func (h *history) completePast(ctx context.Context, past volumes.Past, rest *treesync.Completion, copied func()) error {
	defer rest.Close()
	guard := treesync.ReplicaRoom{Dir: h.volumes.Dir()}
	err := treesync.ErrNoRoom
	if guard.Ample(treesync.Totals{Size: rest.Bytes}) {
		err = rest.Run(ctx, copied)
	}
	if err != nil {
		return errors.Join(err, h.volumes.DropPast(past))
	}
	return nil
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
	pasts := slices.DeleteFunc(h.volumes.Pasts(), func(p volumes.Past) bool { return h.completions.of(p.Dir) != nil })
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
