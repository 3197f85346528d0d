package volumehost

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/volumerpc"
	"skep/exec/restic"
	"skep/exec/volumes"
	"skep/store/backupspec"
	"skep/store/errkind"
	"skep/store/object"
)

// withRepository calls use with the open repository of a volume.
func withRepository(ctx context.Context, repo volumerpc.Repository, create bool, use func(*restic.Repository) error) error {
	if !volumes.ValidName(repo.Volume) {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "invalid volume name %q", repo.Volume)
	}
	r, err := restic.Connect(ctx, repo.Access.Target, backupspec.VolumeRepository(repo.Volume), repo.Access.Derive, create)
	if err != nil {
		return err
	}
	defer r.Close()
	return use(r)
}

func backupOf(s restic.Snapshot) object.Backup {
	return object.Backup{ID: s.ID, Taken: s.Time.UnixNano(), Files: s.Files, Size: s.Size, Added: s.Added, Dump: s.Dump}
}

// Backup implements [volumerpc.Node].
func (h *Host) Backup(ctx context.Context, req volumerpc.BackupRequest) (made *object.Backup, err error) {
	zone, err := time.LoadLocation(req.Zone)
	if err != nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "%q is no time zone", req.Zone)
	}
	err = h.onHome(ctx, req.Ref, volumes.Home, mirroring, func(ctx context.Context, home volumes.Held) error {
		return withRepository(ctx, req.Repository, true, func(r *restic.Repository) error {
			s, failed := h.save(ctx, r, home, req)
			if failed != nil {
				return failed
			}
			made = new(backupOf(s))
			return maintain(ctx, r, req.Keep, zone, s.ID)
		})
	})
	return made, err
}

func (h *Host) save(ctx context.Context, r *restic.Repository, home volumes.Held, req volumerpc.BackupRequest) (restic.Snapshot, error) {
	if req.Dump != "" {
		return h.saveDump(ctx, r, home, req.Dump)
	}
	dir, taken, err := h.snapshot(ctx, home, req.MaxPause)
	if err != nil {
		return restic.Snapshot{}, err
	}
	return r.Backup(ctx, dir, restic.Options{Series: home.ID, Time: taken})
}

// maintain checks a pack and then removes old backups. A damaged repository keeps them all.
func maintain(ctx context.Context, r *restic.Repository, keep backupspec.Keep, zone *time.Location, latest string) error {
	if err := r.CheckPack(ctx); err != nil {
		return fmt.Errorf("check the repository: %w", err)
	}
	if err := r.Forget(ctx, keep, zone, latest); err != nil && !errors.Is(err, restic.ErrLocked) {
		return fmt.Errorf("remove old backups: %w", err)
	}
	return nil
}

// Backups implements [volumerpc.Node].
func (h *Host) Backups(ctx context.Context, repo volumerpc.Repository) (list []object.Backup, err error) {
	err = withRepository(ctx, repo, false, func(r *restic.Repository) error {
		snapshots, failed := r.Snapshots(ctx)
		for _, s := range snapshots {
			list = append(list, backupOf(s))
		}
		return failed
	})
	if errors.Is(err, restic.ErrNoRepository) {
		return nil, nil
	}
	return list, err
}
