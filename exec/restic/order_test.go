package restic

import (
	"slices"
	"testing"
	"time"

	"skep/store/backupspec"
)

func TestOrder_DoesNotDependOnAClockThatWasWrong(t *testing.T) {
	const day = 24 * time.Hour
	// Each case has the times of three backups in the order in which they are made, counted from now.
	for name, offsets := range map[string][]time.Duration{
		"it was ahead":    {365 * day, -2 * day, -day},
		"it was set back": {-2 * day, -day, -365 * day},
		"it stood still":  {-day, -day, -day},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, f, now := t.Context(), inFolder(t), time.Now()
			var made []string
			for i, offset := range offsets {
				s, err := f.Backup(ctx, dirWith(t, noise(byte(i), 100)), Options{Time: now.Add(offset)})
				must(t, err)
				made = append(made, s.ID)
			}
			wantListed := func(when string, want []string) {
				t.Helper()
				all, err := f.Snapshots(ctx)
				must(t, err)
				if !slices.EqualFunc(all, want, func(s Snapshot, id string) bool { return s.ID == id }) {
					t.Fatalf("%s: got %+v, want %.8s", when, all, want)
				}
			}
			wantListed("at first", made)
			if latest, err := f.Find(ctx, ""); err != nil || latest.ID != made[2] {
				t.Errorf("the latest is %.8s, %v; want %.8s", latest.ID, err, made[2])
			}
			must(t, f.Forget(ctx, backupspec.Keep{Last: 2}, nil, made[2]))
			if offsets[0] != offsets[1] { // backups of one time take one place
				wantListed("after retention", made[1:])
			}
			_, err := f.MakeRoom(ctx, ownTag, backupspec.Keep{Last: 1}, nil)
			must(t, err)
			wantListed("on a full target", made[2:])
		})
	}
}
