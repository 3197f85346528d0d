package volumehost

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/restic"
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

func openRepository(ctx context.Context, repo volumerpc.Repository, create bool) (*restic.Repository, error) {
	if !volumes.ValidName(repo.Volume) {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "invalid volume name %q", repo.Volume)
	}
	return restic.Connect(ctx, repo.Access.Target, backupspec.VolumeRepository(repo.Volume), repo.Access.Derive, create)
}

// withRepository calls use with the open repository of a volume.
func withRepository(ctx context.Context, repo volumerpc.Repository, use func(*restic.Repository) error) error {
	r, err := openRepository(ctx, repo, false)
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
func (b *backups) Backup(ctx context.Context, req volumerpc.BackupRequest) (*object.Backup, error) {
	set, err := newBackupSet(req)
	if err != nil {
		return nil, err
	}
	inLane := backingUp
	if req.Dump != "" {
		inLane = dumping
	}
	err = within(ctx, req.Timeout, func(ctx context.Context) error {
		return b.lanes.onHomes(ctx, set.refs(), inLane, nil, func(ctx context.Context, homes []volumes.Held) error {
			b.backUp(ctx, set, homes)
			return ctx.Err() // The lanes and the time limit replace it with the cause.
		})
	})
	for _, m := range set {
		if unfinished := m.err != nil || m.made == nil; unfinished && err != nil {
			m.err = err
		}
		m.err = withKind(asExhausted(m.err))
		if wasTried := m.err != nil || m.made != nil; wasTried && m != set[0] && req.Report != nil {
			req.Report(m.ID, m.made, m.err)
		}
	}
	return set[0].made, set[0].err
}

// within calls work with a time limit, or without one if limit is 0.
func within(ctx context.Context, limit time.Duration, work func(context.Context) error) error {
	if limit <= 0 {
		return work(ctx)
	}
	late := fmt.Errorf("it did not finish within %v: if it needs longer, raise the volume's 'timeout' option", limit.Round(time.Second))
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

// Backups implements [volumerpc.Node].
func (b *backups) Backups(ctx context.Context, repo volumerpc.Repository) (list []object.Backup, err error) {
	err = withRepository(ctx, repo, func(r *restic.Repository) error {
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
