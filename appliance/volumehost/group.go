package volumehost

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/exec/fstree"
	"skep/exec/treesync"
	"skep/exec/volumes"
)

// A database may keep its log on a second volume, so the copies of a task's volumes, a group, must show one instant.
// The leader copies the volumes one at a time, each in a sync of its own. In the first sync this node, their home,
// freezes the tasks once and brings the mirrors of all volumes up to date (mirrors.go). The other syncs name that
// instant, and send the view that was kept for them.

// snapshotGroup takes the snapshots for a sync and for those that follow it, and returns the sync's own.
func (sn *sender) snapshotGroup(ctx context.Context, r volumerpc.SyncRequest) (own *snapshot, err error) {
	// Two requests that took the same lanes in different orders could wait for each other.
	refs := append([]volumerpc.Ref{r.Ref}, r.With...)
	slices.SortStableFunc(refs, func(a, b volumerpc.Ref) int { return cmp.Compare(a.ID, b.ID) })
	refs = slices.CompactFunc(refs, func(a, b volumerpc.Ref) bool { return a.ID == b.ID })
	err = sn.lanes.onHomes(ctx, refs, mirroring, nil, func(ctx context.Context, homes []volumes.Held) error {
		all, err := sn.snapshotForCopies(ctx, homes, r)
		if err != nil {
			closeAll(all)
			return err
		}
		own = all[r.ID]
		delete(all, r.ID)
		sn.instants.keep(own.note.Taken, all)
		return nil
	})
	return own, err
}

// snapshotForCopies takes one snapshot of all homes. The caller closes what it returns, also with an error.
func (sn *sender) snapshotForCopies(ctx context.Context, homes []volumes.Held, r volumerpc.SyncRequest) (map[string]*snapshot, error) {
	stamps := sn.stampsForSeals(ctx, homes)
	taken, mirrored, err := sn.snapshotUnlessStill(ctx, homes, r)
	if err != nil {
		return nil, err
	}
	taken = sn.leases.notBeforeStop(taken, homes)
	all := map[string]*snapshot{}
	for _, home := range homes {
		source := home.Data
		if mirrored {
			source = sn.mirrors.dataOf(home.ID)
		}
		s := &snapshot{home: home, note: note{Epoch: home.Epoch, Taken: taken.UnixNano(), Bare: fstree.Bare(source)}}
		if s.note.Lineage, err = sn.volumes.HandOut(home.Ref, s.note.Taken); err != nil {
			return all, err
		}
		sn.seal(ctx, s, stamps[home.ID])
		if mirrored {
			if s.view, err = sn.mirrors.opened(home.ID).View(ctx); err != nil {
				return all, err
			}
		}
		all[home.ID] = s
	}
	return all, nil
}

// snapshotUnlessStill is snapshotAll, but homes whose writers have stopped for a shutdown can do without mirrors. A full
// disk then does not cost them their last sync.
func (sn *sender) snapshotUnlessStill(ctx context.Context, homes []volumes.Held, r volumerpc.SyncRequest) (taken time.Time, mirrored bool, err error) {
	ending := sn.leases.Shutdown()
	still := ending != nil && !slices.ContainsFunc(homes, func(home volumes.Held) bool { return ending.Stopped[home.ID] == 0 })
	if still && slices.ContainsFunc(homes, func(home volumes.Held) bool { return !sn.mirrors.hasMirror(home.ID) }) {
		return time.Now(), false, nil
	}
	idle := map[string]treesync.Idle{}
	for _, home := range homes {
		idle[home.ID] = sn.receivers.of(home, r.To).idle(time.Now())
	}
	taken, err = sn.mirrors.snapshotAll(ctx, homes, idle, r.MaxPause)
	if still && errors.Is(err, treesync.ErrNoRoom) {
		return time.Now(), false, nil
	}
	return taken, true, sn.disk.explained(ctx, err)
}

// freezeAll freezes the containers of all homes, or none. thaw may be called more than once.
func (m *mirrors) freezeAll(ctx context.Context, homes []volumes.Held) (thaw func() error, err error) {
	var thaws []func() error
	thaw = sync.OnceValue(func() (err error) {
		for _, end := range thaws {
			err = errors.Join(err, end())
		}
		return err
	})
	for _, home := range homes {
		end, err := m.containers.Freeze(ctx, home.Name)
		if err != nil {
			return nil, errors.Join(err, thaw())
		}
		thaws = append(thaws, end)
	}
	return thaw, nil
}
