package restic

import (
	"context"
	"errors"
	"slices"
	"time"

	"skep/exec/restic/backend"
	"skep/exec/restic/repofile"
	"skep/store/backupspec"
)

// Old snapshots are normally removed after a new one is made ([Repository.Forget]). On a full target that never happens,
// because the new snapshot does not fit. This file breaks that deadlock by applying the retention rules ahead of time.

// MakeRoom removes the snapshots of a series that the retention rules would remove after the next backup, and the packs
// that failed backups have left. The latest snapshot stays, and so does every snapshot that Forget spares. It returns
// the number of snapshots that it has removed.
func (r *Repository) MakeRoom(ctx context.Context, name string, keep backupspec.Keep, zone *time.Location, spared ...string) (removed int, err error) {
	earlier, err := r.loadSeries(ctx, name)
	if err != nil || len(earlier) == 0 {
		return 0, err
	}
	want := retention{keep: keep, zone: zone, latest: earlier.latest().id.String(), spared: spared, ahead: true}
	forget := func(held context.Context) error {
		plan, err := r.planForget(held, want)
		if err != nil {
			return err
		}
		if err = r.prune(held, plan.kept, plan.gone); err != nil {
			return err
		}
		removed += len(plan.gone)
		return r.removeNotes(held, plan.void)
	}
	if err = r.locked(ctx, true, forget); errors.Is(err, backend.ErrFull) {
		// Not even the lock file fits. Removing the snapshots' own small files makes room for it.
		var unlocked int
		if unlocked, err = r.forgetUnlocked(ctx, want); err == nil {
			removed += unlocked
			err = r.locked(ctx, true, forget)
		}
	}
	return removed, r.remember(ctx, err)
}

// forgetUnlocked removes snapshots, but none of their data. That needs no lock, because no other
// snapshot and no running backup depends on the file of a snapshot.
func (r *Repository) forgetUnlocked(ctx context.Context, want retention) (int, error) {
	plan, err := r.planForget(ctx, want)
	if err != nil {
		return 0, err
	}
	x, err := r.loadIndex(ctx)
	if err != nil {
		return 0, err
	}
	defer x.free()
	if _, err = x.usedBy(ctx, plan.kept); err != nil {
		return 0, err // A snapshot that would stay is incomplete, so the others may still be needed.
	}
	return len(plan.gone), r.removeSnapshots(ctx, plan.gone)
}

// retainAhead returns what [retain] would decide after a good snapshot at the time now. That snapshot may never be made,
// so the latest one, the last one with data, and the last verified one are kept regardless.
func retainAhead(all []snapshotFile, latest snapshotFile, want retention, now time.Time) (kept, gone []snapshotFile) {
	if latest.shrunk() {
		return retain(all, latest, want.keep, want.zone, want.spared...)
	}
	// next takes a place in the retention rules. Its summary is empty, so it does not count as having data.
	next := snapshotFile{Snapshot: repofile.Snapshot{Time: now, Hostname: latest.Hostname, Tags: []string{ownTag}, Summary: &repofile.Summary{}}}
	spared := append(slices.Clone(want.spared), latest.id.String())
	kept, gone = retain(append(slices.Clone(all), next), next, want.keep, want.zone, spared...)
	return slices.DeleteFunc(kept, func(s snapshotFile) bool { return s.id == next.id }), gone
}
