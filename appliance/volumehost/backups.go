package volumehost

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/restic"
	"skep/exec/restic/backend"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/backupspec"
	"skep/store/errkind"
	"skep/store/object"
)

// backups makes and lists the backups of homes.
type backups struct {
	volumes    *volumes.Store
	containers Containers
	lanes      *lanes
	mirrors    *mirrors
}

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
	b := object.Backup{
		ID: s.ID, Taken: s.Time.UnixNano(), Files: s.Files, Size: s.Size, Added: s.Added, Dump: s.Dump,
		Series: s.Series, Swarm: s.Swarm, Node: s.Node, Omits: s.Gap.Path,
	}
	switch {
	case s.Damaged:
		b.Flaw = object.FlawDamaged
	case s.Rejected:
		b.Flaw = object.FlawRejected
	case s.Shrunk:
		b.Flaw = object.FlawShrunk
	case s.Gap.Kind == backupspec.Empty:
		b.Flaw = object.FlawEmpty
	case s.Gap.Kind == backupspec.Tiny:
		b.Flaw = object.FlawTiny
	case s.Gap.Kind != "":
		b.Flaw = object.FlawPartial
	case !s.Proved.IsZero():
		b.Proved = s.Proved.UnixNano()
	}
	return b
}

// Backup implements [volumerpc.Node]. It can return both a backup and an error: the backup is then
// whole, and the repository could not be mended, checked or cleaned afterwards.
func (b *backups) Backup(ctx context.Context, req volumerpc.BackupRequest) (made *object.Backup, err error) {
	zone, err := time.LoadLocation(req.Zone)
	if err != nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "%q is no time zone", req.Zone)
	}
	began, inLane := time.Now(), backingUp
	if req.Dump != "" {
		inLane = dumping
	}
	err = within(ctx, req.Timeout, func(ctx context.Context) error {
		return b.lanes.onHome(ctx, req.Ref, volumes.Home, inLane, func(ctx context.Context, home volumes.Held) error {
			return withRepository(ctx, req.Repository, true, func(r *restic.Repository) error {
				s, err := b.saveInRoom(ctx, r, home, req, zone)
				if err != nil {
					return err
				}
				// The home records the time of the backup. If this disk later returns from an older image,
				// the leader sees that the backup has data which the disk lacks.
				if _, err = b.volumes.HandOut(home.Ref, s.Time.UnixNano()); err != nil {
					return fmt.Errorf("note the backup on the home: %w", err)
				}
				made = new(backupOf(s))
				b.mirrors.forgetMisses(ctx, func(m volumes.Miss) bool { return m.ID == home.ID && m.Found.Before(began) })
				if s.Unmended != nil {
					// The repository is still damaged, so no old backup is removed.
					return s.Unmended
				}
				return maintain(ctx, r, req, zone, s.ID)
			})
		})
	})
	return made, withKind(err)
}

// within calls work with a time limit, or without one if limit is 0.
func within(ctx context.Context, limit time.Duration, work func(context.Context) error) error {
	if limit <= 0 {
		return work(ctx)
	}
	late := fmt.Errorf("it did not end within %v: if it needs longer, raise the volume's option timeout", limit.Round(time.Second))
	limited, cancel := context.WithTimeoutCause(ctx, limit, late)
	defer cancel()
	err := work(limited)
	if err != nil && limited.Err() != nil {
		return context.Cause(limited)
	}
	return err
}

// withKind marks damage to a repository as data loss. Only the kind and the text of an error reach the
// leader, which then has the next backup mend the repository.
func withKind(err error) error {
	if errors.Is(err, restic.ErrDamaged) {
		return errkind.Errorf(errdefs.ErrDataLoss, "%w", err)
	}
	return err
}

// saveInRoom is save. On a full target, old backups go before the new one is made, and not afterwards.
func (b *backups) saveInRoom(ctx context.Context, r *restic.Repository, home volumes.Held, req volumerpc.BackupRequest, zone *time.Location) (restic.Snapshot, error) {
	s, err := b.save(ctx, r, home, req)
	if !errors.Is(err, backend.ErrFull) {
		return s, err
	}
	removed, roomErr := r.MakeRoom(ctx, home.ID, req.Keep, zone, req.Proved)
	if roomErr != nil {
		return s, fmt.Errorf("%w; and old backups could not be removed: %w", err, roomErr)
	}
	if removed > 0 {
		s, err = b.save(ctx, r, home, req)
	}
	if errors.Is(err, backend.ErrFull) {
		err = fmt.Errorf("%w: give the target more room, or keep fewer backups with skep volume update %s -o keep=COUNT", err, home.Name)
	}
	return s, err
}

// save writes one backup: the output of the dump command if there is one, else a snapshot of the files.
func (b *backups) save(ctx context.Context, r *restic.Repository, home volumes.Held, req volumerpc.BackupRequest) (restic.Snapshot, error) {
	src, err := b.sourceOf(ctx, home, req)
	if err != nil {
		return restic.Snapshot{}, err
	}
	opts := restic.Options{Series: home.ID, Swarm: req.Swarm, Node: req.Node, Accept: req.Accept, Source: src, Mend: req.Mend, Progress: req.Progress}
	if req.Dump != "" {
		return b.saveDump(ctx, r, home, req, opts)
	}
	var view *treesync.View
	err = b.lanes.onHome(ctx, req.Ref, volumes.Home, mirroring, func(ctx context.Context, home volumes.Held) (err error) {
		if opts.Time, err = b.mirrors.snapshotAll(ctx, []volumes.Held{home}, req.MaxPause); err == nil {
			view, err = b.mirrors.opened(home.ID).View(ctx)
		}
		return err
	})
	if err != nil {
		return restic.Snapshot{}, err
	}
	var saved restic.Snapshot
	err = view.Use(ctx, func(ctx context.Context) (err error) {
		saved, err = r.BackupTree(ctx, view, opts)
		return err
	})
	return saved, err
}

// maintain checks a pack and then removes old backups. A damaged repository keeps them all.
func maintain(ctx context.Context, r *restic.Repository, req volumerpc.BackupRequest, zone *time.Location, latest string) error {
	if err := r.CheckPack(ctx); err != nil {
		return fmt.Errorf("check the repository: %w", err)
	}
	// The key may have lost that right since it was tried. The exclusive lock of Forget would then stay,
	// and stop the next backup.
	if err := r.CheckRemoval(ctx); err != nil {
		return err
	}
	// If another program has locked the repository, the next backup removes the old ones.
	if err := r.Forget(ctx, req.Keep, zone, latest, req.Proved); err != nil && !errors.Is(err, restic.ErrLocked) {
		return fmt.Errorf("remove old backups: %w", err)
	}
	return nil
}

// Backups implements [volumerpc.Node].
func (b *backups) Backups(ctx context.Context, repo volumerpc.Repository) (list []object.Backup, err error) {
	err = withRepository(ctx, repo, false, func(r *restic.Repository) error {
		snapshots, err := r.Snapshots(ctx)
		for _, s := range snapshots {
			list = append(list, backupOf(s))
		}
		return err
	})
	if errors.Is(err, restic.ErrNoRepository) {
		err = nil // the first backup creates the repository
	}
	if err == nil && repo.New {
		err = restic.CheckRemoval(ctx, repo.Access.Target, backupspec.VolumeRepository(repo.Volume))
	}
	return list, err
}
