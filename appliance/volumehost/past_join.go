package volumehost

import (
	"cmp"
	"context"
	"slices"
	"time"

	"skep/exec/treesync"
	"skep/exec/volumes"
)

// A past takes as much space as the volume, and each change of the home leaves one. When a former home has become a
// standby again, the states of its past are therefore joined to those of its copy, and the past is deleted.
//
// That waits until the copy has a base, so that the states outlast another failover. They are never joined to data
// that was set aside, because users start databases on that, and remove it.

// joinAgain is the pause after a try at joining a past, which reads the whole volume.
const joinAgain = time.Hour

// beginJoin joins the newest past of a volume to its copy in the background, if that is due. size is the copy's.
func (h *history) beginJoin(ctx context.Context, held volumes.Held, size treesync.Totals) {
	pasts := slices.DeleteFunc(h.volumes.Pasts(), func(p volumes.Past) bool { return p.ID != held.ID || lastTaken(p) == 0 })
	if len(pasts) == 0 {
		return // the usual case
	}
	past := slices.MaxFunc(pasts, func(a, b volumes.Past) int { return cmp.Compare(lastTaken(a), lastTaken(b)) })
	states := statesOf(held)
	base, _ := treesync.ReplicaDir(held.Data).BaseState() // one that cannot be read has no note
	// After a promotion of older data, the copy's states may begin before the past ends.
	follows := len(states) > 0 && states[0].Taken > lastTaken(past)
	guard := treesync.ReplicaRoom{Dir: h.volumes.Dir()}
	// The join restores a whole state, and syncs the past's tree from that.
	fits := guard.Ample(treesync.Totals{Size: 2 * size.Size, Files: 2 * size.Files})
	if len(base.Note) == 0 || !follows || !fits || h.builds.use(treeOf(past)) {
		return
	}
	if last, tried := h.joinTried.Load(past.Dir); tried && time.Since(last.(time.Time)) < joinAgain {
		return
	}
	h.joinTried.Store(past.Dir, time.Now())
	go func() { // ends with the join, which a change of the copy's role cancels
		err := h.lanes.run(context.WithoutCancel(ctx), held.ID, joining, false, func(ctx context.Context) error {
			return h.builds.run(ctx, states[0], true, func(ctx context.Context) error { return h.join(ctx, past, states[0], guard) })
		})
		if err != nil {
			h.log.InfoContext(ctx, "could not attach a volume's earlier states to the standby copy on its former home node", "volume", held.Name, "err", err)
		}
	}()
}

func (h *history) join(ctx context.Context, past volumes.Past, oldest earlier, guard treesync.ReplicaRoom) error {
	tree := treeOf(past)
	if err := treesync.ReplicaDir(oldest.of.Data).Join(ctx, treesync.ReplicaDir(tree.Data), oldest.Note, guard); err != nil {
		return err
	}
	if h.builds.use(tree) {
		return nil // a user is restoring one of its states, so the next try deletes it
	}
	h.joinTried.Delete(past.Dir)
	return h.volumes.DropPast(past) // the copy has all of its states now
}

// lastTaken returns the instant of the newest state of a past, or 0.
func lastTaken(p volumes.Past) (taken int64) {
	for _, e := range statesOf(treeOf(p)) {
		taken = max(taken, e.Taken)
	}
	return taken
}
