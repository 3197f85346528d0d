package volumehost

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// Clone implements [volumerpc.Node]. It takes one snapshot of the homes, and syncs each into the directory in which a
// backup of its new volume would be unpacked. That has no lineage, so it never passes for data of the source.
func (h *Host) Clone(ctx context.Context, req volumerpc.CloneRequest, progress volumerpc.Progress) error {
	if len(req.From) == 0 || len(req.From) != len(req.To) {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "each new volume needs one source")
	}
	sources := slices.Compact(slices.SortedFunc(slices.Values(req.From), func(a, b volumerpc.Ref) int { return cmp.Compare(a.ID, b.ID) }))
	if len(sources) < len(req.From) {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "two new volumes have the same source")
	}
	// The lane of backups keeps the mirrors from being deleted as unused. Syncs to standbys continue.
	return h.lanes.onHomes(ctx, sources, backingUp, nil, func(ctx context.Context, _ []volumes.Held) (err error) {
		// As in a first sync, a file that seemed idle may change before it is read. Each attempt mirrors more files.
		for overtaken := range 3 {
			err = h.cloneOnce(ctx, sources, req, receiver{overtaken: overtaken}.idle(time.Now()), progress)
			if !errors.Is(err, treesync.ErrChanged) {
				break
			}
		}
		return h.disk.explained(ctx, err) // the leader deletes what a failure has left
	})
}

func (h *Host) cloneOnce(ctx context.Context, sources []volumerpc.Ref, req volumerpc.CloneRequest, idle treesync.Idle, progress volumerpc.Progress) error {
	snapshots := map[string]*snapshot{}
	defer closeAll(snapshots)
	err := h.lanes.onHomes(ctx, sources, mirroring, nil, func(ctx context.Context, homes []volumes.Held) error {
		leftOut := map[string]treesync.Idle{}
		for _, home := range homes {
			leftOut[home.ID] = idle
		}
		taken, err := h.snapshotAll(ctx, homes, leftOut, req.MaxPause)
		for _, home := range homes {
			if err == nil {
				snapshots[home.ID] = &snapshot{home: home, note: note{Taken: taken.UnixNano()}}
				snapshots[home.ID].view, err = h.opened(home.ID).View(ctx)
			}
		}
		return err
	})
	for i, to := range req.To {
		if err == nil {
			err = h.lanes.run(ctx, to.ID, unpacking, true, func(ctx context.Context) error {
				return h.unpackSnapshot(ctx, snapshots[req.From[i].ID], volumes.Ref(to), progress)
			})
		}
	}
	return err
}

// unpackSnapshot runs both ends of a sync. The receiver leaves the node's reserve free, which the source's tasks need.
func (h *Host) unpackSnapshot(ctx context.Context, s *snapshot, to volumes.Ref, progress volumerpc.Progress) error {
	held, err := h.volumes.Receive(to, volumes.Unpacked)
	if err != nil {
		return err
	}
	sending, receiving := net.Pipe()
	received := make(chan error)
	go func() { // ends with the sync
		_, err := treesync.Receive(ctx, receiving, held.Data, treesync.ReceiveOptions{})
		_ = receiving.Close() // a pipe closes without an error
		received <- err
	}()
	err = s.use(ctx, func(ctx context.Context) error {
		_, err := treesync.Send(ctx, sending, s.home.Data, treesync.SendOptions{Source: s.home.ID, View: s.view, Note: s.note.encode(), Progress: progress})
		return err
	})
	_ = sending.Close()
	if err = cmp.Or(err, <-received); err != nil {
		return err
	}
	return h.volumes.Received(to, volumes.Unpacked, s.note.Taken)
}
