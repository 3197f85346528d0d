package volumehost

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/exec/volumes"
)

// A database may keep its log on a second volume, so the copies of a task's volumes, a group, must show one instant.
// The leader copies the volumes one at a time, each in a round of its own. In the first round this node, their home,
// freezes the tasks once and brings the mirrors of all volumes up to date (mirrors.go). The other rounds name that
// instant, and send their mirror as it is.

// snapshotGroup takes the snapshots for a round and for those that follow it, and returns their instant.
func (h *Host) snapshotGroup(ctx context.Context, r volumerpc.Round) (at int64, err error) {
	// Two requests that took the same lanes in different orders could wait for each other.
	refs := append([]volumerpc.Ref{r.Ref}, r.With...)
	slices.SortFunc(refs, func(a, b volumerpc.Ref) int { return cmp.Compare(a.ID, b.ID) })
	refs = slices.CompactFunc(refs, func(a, b volumerpc.Ref) bool { return a.ID == b.ID })
	err = h.onHomes(ctx, refs, nil, func(ctx context.Context, homes []volumes.Held) (err error) {
		at, err = h.snapshotForCopies(ctx, homes, r.MaxPause)
		return err
	})
	return at, err
}

// onHomes calls work while it holds the lane mirroring, the lock on the mirror, of every volume in refs. It takes one
// lane in each recursive call, and collects the volumes' directories in held.
func (h *Host) onHomes(ctx context.Context, refs []volumerpc.Ref, held []volumes.Held, work func(context.Context, []volumes.Held) error) error {
	if len(refs) == 0 {
		return work(ctx, held)
	}
	return h.onHome(ctx, refs[0], volumes.Home, mirroring, func(ctx context.Context, home volumes.Held) error {
		return h.onHomes(ctx, refs[1:], append(held, home), work)
	})
}

// snapshotForCopies takes one snapshot of all homes. For each it remembers the note that goes to the copy with the
// data: the epoch, the instant, and the lineage that records the data's history.
func (h *Host) snapshotForCopies(ctx context.Context, homes []volumes.Held, maxPause time.Duration) (at int64, err error) {
	taken, err := h.snapshotAll(ctx, homes, maxPause)
	if err != nil {
		return 0, err
	}
	for _, home := range homes {
		n := note{Epoch: home.Epoch, Taken: taken.UnixNano()}
		if n.Lineage, err = h.Volumes.HandOut(home.Ref, n.Taken); err != nil {
			return 0, err
		}
		h.mirrors.notes.Store(home.ID, n)
	}
	return taken.UnixNano(), nil
}

// groupSnapshotAt returns the note of a home's mirror if the mirror still shows the instant at. A backup may have
// taken another snapshot since, or the mirror may have been deleted for space. The caller holds the lane mirroring.
func (h *Host) groupSnapshotAt(home volumes.Held, at int64) (note, bool) {
	stored, _ := h.mirrors.notes.Load(home.ID)
	n, ok := stored.(note)
	asked := ok && n.Taken == at && n.Epoch == home.Epoch
	return n, asked && h.mirrors.takenOf(home.ID) == at && h.hasMirror(home.ID)
}

// freezeAll freezes the containers of all homes, or none. thaw may be called more than once.
func (h *Host) freezeAll(ctx context.Context, homes []volumes.Held) (thaw func() error, err error) {
	var thaws []func() error
	thaw = sync.OnceValue(func() (err error) {
		for _, end := range thaws {
			err = errors.Join(err, end())
		}
		return err
	})
	for _, home := range homes {
		end, err := h.Containers.Freeze(ctx, home.Name)
		if err != nil {
			return nil, errors.Join(err, thaw())
		}
		thaws = append(thaws, end)
	}
	return thaw, nil
}
