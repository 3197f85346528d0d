package volumehost

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/restic"
	"skep/exec/restic/backend"
	"skep/exec/tasks"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/errkind"
	"skep/store/pace"
)

const (
	// restoreReserve is the space that a restore leaves free. It is far less than a copy leaves: a
	// volume that has filled its disk must come back on a disk of the same size.
	restoreReserve = 16 << 20
	// reopenPause is the time between two attempts to reach a target that is away.
	reopenPause = 5 * time.Second
)

// restorer unpacks, loads and verifies backups. It never touches a home.
type restorer struct {
	volumes    *volumes.Store
	containers Containers
	tasks      *tasks.Executor
	lanes      *lanes
	disk       *disk
	scratches  *scratches
	sizes      *sizes
	log        *slog.Logger
}

// Unpack implements [volumerpc.Node]. It restores a backup into a directory beside the volume's data.
// That data is not touched until the leader activates the new directory.
func (rs *restorer) Unpack(ctx context.Context, r volumerpc.Ref, repo volumerpc.Repository, snapshot string, progress volumerpc.Progress) (res volumerpc.Result, err error) {
	ref := volumes.Ref(r)
	if err = rs.volumes.MayReceive(ref, volumes.Unpacked); err != nil {
		return res, err
	}
	err = rs.lanes.run(ctx, ref.ID, unpacking, true, func(ctx context.Context) error {
		return whenReached(ctx, repo, func(from *restic.Repository) error {
			s, err := from.Find(ctx, snapshot)
			if err == nil {
				err = rs.unpack(ctx, ref, from, s, progress)
			}
			if err == nil {
				res = volumerpc.Result{Taken: s.Time.UnixNano(), Size: s.Size, Files: s.Files}
			}
			return err
		})
	})
	if errors.Is(err, backend.ErrAway) {
		// The leader asks again, and the restore goes on where it stopped.
		return res, errkind.Errorf(errdefs.ErrUnavailable, "%v", err)
	}
	return res, err
}

// whenReached is withRepository, but tries again for a while if the target does not answer. The user has
// just listed the target's backups, so its address is right, and the outage is likely to end.
func whenReached(ctx context.Context, repo volumerpc.Repository, use func(*restic.Repository) error) error {
	for began := time.Now(); ; {
		err := withRepository(ctx, repo, use)
		worthRetry := errors.Is(err, backend.ErrAway) && time.Since(began) <= backend.LongOutage
		if !worthRetry {
			return err
		}
		if pace.Pause(ctx, reopenPause) != nil {
			return err
		}
	}
}

// unpack restores a snapshot. If it is interrupted, the files stay for the next attempt; the leader
// deletes them if there is none. After any other failure nothing is left.
func (rs *restorer) unpack(ctx context.Context, ref volumes.Ref, from *restic.Repository, s restic.Snapshot, progress volumerpc.Progress) (err error) {
	held, resumable := rs.begun(ref, s.ID)
	restore := from.Resume
	if !resumable {
		// Receive deletes what a restore of another snapshot has left. No task has had those files.
		restore = from.Restore
		if held, err = rs.volumes.Receive(ref, volumes.Unpacked); err != nil {
			return err
		}
		if err = rs.disk.roomFor(ctx, ref.ID, from, s); err == nil {
			err = os.WriteFile(begunPath(held), []byte(s.ID), 0o600)
		}
	}
	if err == nil {
		guarded, report, stop := rs.disk.guardRoom(ctx, ref.ID, progress)
		_, err = restore(guarded, s.ID, held.Data, report)
		stop()
	}
	if err == nil {
		err = os.Remove(begunPath(held))
	}
	interrupted := ctx.Err() != nil || errors.Is(err, backend.ErrAway)
	switch {
	case err == nil:
		return rs.volumes.Received(ref, volumes.Unpacked, s.Time.UnixNano())
	case interrupted:
		return err // the next attempt resumes
	}
	// The leader gives the restore up, and the files may have filled the disk. The backup still has them.
	return errors.Join(err, rs.volumes.Drop(ref, volumes.Unpacked))
}

// begunPath returns the marker of an unfinished restore. It has the ID of the snapshot, so that only a restore of the
// same snapshot resumes in that directory.
func begunPath(held volumes.Held) string {
	return filepath.Join(filepath.Dir(held.Data), volumes.RestoringFile)
}

// begun returns the directory of an interrupted restore of a snapshot, if there is one.
func (rs *restorer) begun(ref volumes.Ref, snapshot string) (volumes.Held, bool) {
	held, err := rs.volumes.Find(ref, volumes.Unpacked)
	if err != nil {
		return held, false
	}
	id, err := os.ReadFile(begunPath(held))
	return held, err == nil && string(id) == snapshot
}

// roomFor refuses a snapshot only if it surely cannot fit. Its size includes the holes of sparse files,
// and how much those save is not known in advance. guardRoom stops a restore that turns out too large.
func (d *disk) roomFor(ctx context.Context, id string, from *restic.Repository, s restic.Snapshot) error {
	room := treesync.ReplicaRoom{Dir: d.volumes.Dir(), Reserve: restoreReserve}
	if room.Check(s.Size) == nil {
		return nil
	}
	least, err := from.LeastRoom(ctx, s.ID)
	if err != nil {
		return err
	}
	return d.makeRoom(ctx, id, least, restoreReserve)
}

// guardRoom keeps a restore from filling the disk. It returns a context for the restore, and the function to which
// the restore reports its progress. When less than restoreReserve is left, that function deletes spare data
// (room.go), and cancels the context if that is not enough. A restore that has written its last byte is not
// cancelled.
func (d *disk) guardRoom(ctx context.Context, id string, progress volumerpc.Progress) (guarded context.Context, report func(done, total int64), stop func()) {
	guarded, cancel := context.WithCancelCause(ctx)
	room := treesync.ReplicaRoom{Dir: d.volumes.Dir(), Reserve: restoreReserve}
	var last int64
	report = func(done, total int64) {
		if room.Spend(done-last) != nil && done < total {
			if err := d.makeRoom(guarded, id, restoreReserve, restoreReserve); err != nil {
				cancel(err)
			}
		}
		last = done
		if progress != nil {
			progress(done, total)
		}
	}
	return guarded, report, func() { cancel(nil) }
}
