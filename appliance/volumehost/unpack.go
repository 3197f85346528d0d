package volumehost

import (
	"context"
	"errors"

	"skep/appliance/volumerpc"
	"skep/exec/restic"
	"skep/exec/treesync"
	"skep/exec/volumes"
)

// Unpack implements [volumerpc.Node].
func (h *Host) Unpack(ctx context.Context, r volumerpc.Ref, repo volumerpc.Repository, snapshot string, progress volumerpc.Progress) (res volumerpc.Result, err error) {
	ref := volumes.Ref(r)
	if err = h.Volumes.MayReceive(ref, volumes.Unpacked); err != nil {
		return res, err
	}
	err = h.lanes.run(ctx, ref.ID, unpacking, true, func(ctx context.Context) error {
		return withRepository(ctx, repo, false, func(from *restic.Repository) error {
			s, failed := from.Find(ctx, snapshot)
			if failed == nil {
				failed = h.unpack(ctx, ref, from, s, progress)
			}
			if failed == nil {
				res = volumerpc.Result{Taken: s.Time.UnixNano(), Size: s.Size, Files: s.Files}
			}
			return failed
		})
	})
	return res, err
}

// unpack restores a snapshot, and leaves nothing if that fails.
func (h *Host) unpack(ctx context.Context, ref volumes.Ref, from *restic.Repository, s restic.Snapshot, progress volumerpc.Progress) error {
	held, err := h.Volumes.Receive(ref, volumes.Unpacked)
	if err != nil {
		return err
	}
	if err = treesync.CheckRoom(held.Data, s.Size); err == nil {
		_, err = from.Restore(ctx, s.ID, held.Data, progress)
	}
	if err != nil {
		return errors.Join(err, h.Volumes.Drop(ref, volumes.Unpacked))
	}
	return h.Volumes.Received(ref, volumes.Unpacked, s.Time.UnixNano())
}
