package volumehost

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"skep/appliance/wire/volumerpc"
	"skep/exec/restic"
	"skep/exec/room"
	"skep/exec/tasks"
)

// A database does not start without the log that it keeps on a second volume. A verify command therefore runs on the
// backups of all volumes of the service that show the same instant.

// companion is the backup of another volume that has the instant of the one that is verified.
type companion struct {
	repository volumerpc.Repository
	snapshot   restic.Snapshot
}

// findCompanions sets the restore test's companions. A volume stays empty in the container if it has no such backup, or
// if that does not fit on the disk: many programs can be verified without their uploads.
func (t *restoreTest) findCompanions(ctx context.Context) error {
	if t.RestoreTest.Verify == "" || t.snapshot.Dump {
		return nil
	}
	need := t.room()
	for _, name := range t.With {
		repo := t.Repository
		repo.Volume = name
		err := withRepository(ctx, repo, func(r *restic.Repository) error {
			all, err := r.Snapshots(ctx)
			i := slices.IndexFunc(all, func(s restic.Snapshot) bool { return s.Time.Equal(t.snapshot.Time) && !s.Dump })
			if i >= 0 && t.disk.roomUpTo(ctx, room.PulledImage).Check(need+all[i].Size) == nil {
				need += all[i].Size
				t.companions = append(t.companions, companion{repo, all[i]})
			}
			return err
		})
		if err != nil && !errors.Is(err, restic.ErrNoRepository) {
			return companionError(name, err)
		}
	}
	return nil
}

// withCompanions restores the first of rest into scratch space and calls itself for the others, so that all scratch
// volumes exist when it calls attempt. restored collects their names.
func (t *restoreTest) withCompanions(ctx context.Context, rest []companion, restored map[string]string, hasRoom func(context.Context) error, attempt func(context.Context, tasks.Scratch) error) error {
	if len(rest) == 0 {
		return t.scratches.withScratch(ctx, t.Name, hasRoom, func(ctx context.Context, scratch tasks.Scratch) error {
			scratch.Others = restored
			return attempt(ctx, scratch)
		})
	}
	c := rest[0]
	return t.scratches.withScratch(ctx, c.repository.Volume, hasRoom, func(ctx context.Context, scratch tasks.Scratch) error {
		err := withRepository(ctx, c.repository, func(r *restic.Repository) error {
			wait := t.paced(ctx)
			_, err := r.Restore(ctx, c.snapshot.ID, t.volumes.Path(scratch.Name), func(done, _ int64) { wait(done) })
			return err
		})
		if err != nil {
			return companionError(c.repository.Volume, err)
		}
		restored[c.repository.Volume] = scratch.Name
		return t.withCompanions(ctx, rest[1:], restored, hasRoom, attempt)
	})
}

// companionError does not wrap err, because damage in another repository says nothing about the verified backup.
func companionError(volume string, err error) error {
	return fmt.Errorf("restore the backup of volume %s from the same point in time: %s", volume, err.Error())
}
