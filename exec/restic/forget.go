package restic

import (
	"context"
	"fmt"
	"slices"
	"time"

	"skep/store/backupspec"
)

// maxSmallIndexes is the number of index files from which they are merged although no snapshot goes.
const maxSmallIndexes = 32

// Forget removes the snapshots that keep does not cover, and the packs that no snapshot uses.
// It touches only the series of the snapshot latest, which stays in any case, and no snapshot that
// restic has made. It removes nothing if a snapshot that stays is damaged.
func (r *Repository) Forget(ctx context.Context, keep backupspec.Keep, zone *time.Location, latest string) error {
	_, gone, err := r.planForget(ctx, keep, zone, latest)
	if err != nil {
		return err
	}
	if len(gone) == 0 {
		files, failed := r.list(ctx, indexDir)
		if len(slices.DeleteFunc(files, func(f file) bool { return f.Size > smallIndexSize })) < maxSmallIndexes {
			return failed
		}
	}
	return r.locked(ctx, true, func(held context.Context) error {
		kept, old, failed := r.planForget(held, keep, zone, latest)
		if failed != nil {
			return failed
		}
		return r.prune(held, kept, old)
	})
}

func (r *Repository) planForget(ctx context.Context, keep backupspec.Keep, zone *time.Location, latest string) (kept, gone []snapshotFile, err error) {
	all, err := r.loadSnapshots(ctx)
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(all, func(s snapshotFile) bool { return s.id.String() == latest })
	if i < 0 {
		return nil, nil, fmt.Errorf("the repository has no snapshot %.8s", latest)
	}
	kept, gone = retain(all, all[i], keep, zone)
	return kept, gone, nil
}

// rule keeps the last snapshot of each of so many periods.
type rule struct {
	count  int
	period func(time.Time) string
	last   string
}

func (r *rule) keeps(t time.Time) bool {
	period := r.period(t)
	if r.count == 0 || period == r.last {
		return false
	}
	r.count--
	r.last = period
	return true
}

func rulesOf(keep backupspec.Keep) []*rule {
	by := func(layout string) func(time.Time) string {
		return func(t time.Time) string { return t.Format(layout) }
	}
	return []*rule{
		{count: keep.Last, period: by(time.RFC3339Nano)},
		{count: keep.Hours, period: by("2006-01-02 15 -0700")},
		{count: keep.Days, period: by(time.DateOnly)},
		{count: keep.Weeks, period: func(t time.Time) string { return fmt.Sprint(t.ISOWeek()) }},
		{count: keep.Months, period: by("2006-01")},
		{count: keep.Years, period: by("2006")},
	}
}

// retain divides snapshots that are sorted by time. The last one with data always stays, so that
// backups of a volume that was emptied by accident do not displace all others.
func retain(all []snapshotFile, latest snapshotFile, keep backupspec.Keep, zone *time.Location) (kept, gone []snapshotFile) {
	if zone == nil {
		zone = time.UTC
	}
	rules := rulesOf(keep)
	dataKept := false
	for _, s := range slices.Backward(all) {
		stays := keep == backupspec.Keep{} || s.id == latest.id
		if !s.inSeries(latest.Hostname) || s.Time.After(latest.Time) { // A clock may have been wrong.
			kept = append(kept, s)
			continue
		}
		for _, r := range rules {
			if r.keeps(s.Time.In(zone)) {
				stays = true
			}
		}
		if !dataKept && (s.Summary == nil || s.Summary.Size > 0) {
			dataKept = true
			stays = true
		}
		if stays {
			kept = append(kept, s)
		} else {
			gone = append(gone, s)
		}
	}
	return kept, gone
}
