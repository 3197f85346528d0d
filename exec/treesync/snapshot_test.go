package treesync_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"skep/exec/treesync"
	"skep/exec/treesync/treetest"
	"skep/exec/writes"
)

// snapshotOnce is the first snapshot of a process.
func snapshotOnce(tb testing.TB, dir, mirror string, freeze treesync.Freeze, maxPause time.Duration) (time.Time, error) {
	tb.Helper()
	m := treesync.NewMirror(dir, mirror, new(writes.Tracers))
	defer m.Close(context.Canceled)
	return treesync.Snapshot(tb.Context(), []*treesync.Mirror{m}, freeze, maxPause)
}

func (p *pair) snapshot(tb testing.TB) {
	tb.Helper()
	_, err := snapshotOnce(tb, p.from, p.to, nobodyWrites, time.Minute)
	must(tb, err)
	treetest.Equal(tb, p.from, p.to)
}

func TestSnapshot_ChangesTheStampsOfChangedFilesOnly(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"ext4", "xfs"} {
		p := newPair(t, disk(t, kind))
		m := treesync.NewMirror(p.from, p.to, new(writes.Tracers))
		snapshot := func() {
			_, err := treesync.Snapshot(t.Context(), []*treesync.Mirror{m}, nobodyWrites, time.Minute)
			must(t, err)
			treetest.Equal(t, p.from, p.to)
		}
		snapshot()
		before := map[string]string{}
		for name := range treetest.Describe(t, p.to) {
			before[name] = stamp(t, filepath.Join(p.to, name))
		}
		large := filepath.Join(p.from, "large")
		info, err := os.Stat(large)
		must(t, err)
		writeAt(t, large, 70_000, []byte("new"))
		must(t, os.Chtimes(large, info.ModTime(), info.ModTime()))
		snapshot()
		m.Close(context.Canceled)
		for name, was := range before {
			if changed := stamp(t, filepath.Join(p.to, name)) != was; changed != (name == "./large") {
				t.Errorf("on %s, the stamp of %q has changed: %t", kind, name, changed)
			}
		}
	}
}

func TestSnapshot_NeedsRoomUnlessItCanClone(t *testing.T) {
	t.Parallel()
	const size = 20 << 20
	for kind, clones := range map[string]bool{"ext4": false, "xfs": true} {
		dir := disk(t, kind)
		p := newPair(t, dir)
		writeAt(t, filepath.Join(p.from, "database"), 0, make([]byte, size))
		room, err := treesync.Room(dir)
		must(t, err)
		run(t, "fallocate", "-l", strconv.FormatInt(room-size/2, 10), filepath.Join(dir, "filler"))
		if clones {
			p.snapshot(t)
			writeAt(t, filepath.Join(p.from, "database"), 5, []byte("new"))
			p.snapshot(t)
			continue
		}
		_, err = snapshotOnce(t, p.from, p.to, nil, time.Minute)
		if wantError(t, err, "are needed"); !errors.Is(err, treesync.ErrNoRoom) {
			t.Error(err)
		}
	}
}

func TestSnapshot_ThawsWhenThePauseIsOver(t *testing.T) {
	t.Parallel()
	p := newPair(t, memory(t, ""))
	thawed := 0
	_, err := snapshotOnce(t, p.from, p.to, func(ctx context.Context) (func(), error) {
		<-ctx.Done()
		return func() { thawed++ }, nil
	}, time.Second)
	if wantError(t, err, "after 1s", "max_pause", "dump:"); !errors.Is(err, treesync.ErrPause) || thawed != 1 {
		t.Errorf("%v, and %d thaws", err, thawed)
	}
	p.snapshot(t)
}

func TestSnapshot_TriesAgainWithinAShortPause(t *testing.T) {
	t.Parallel()
	const maxPause = 500 * time.Millisecond
	for name, halts := range map[string]bool{"the copying is slow": true, "a process does not halt": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := &pair{from: t.TempDir(), to: filepath.Join(memory(t, ""), "to")}
			freezes, thaws := 0, 0
			_, err := snapshotOnce(t, p.from, p.to, func(ctx context.Context) (func(), error) {
				if end, _ := ctx.Deadline(); time.Until(end) > maxPause*9/10 {
					t.Errorf("a freeze may take %s, which leaves no time to thaw", time.Until(end))
				}
				if freezes++; freezes == 1 {
					if <-ctx.Done(); !halts {
						thaws++
						return nil, ctx.Err()
					}
				}
				return func() { thaws++ }, nil
			}, maxPause)
			if err != nil || freezes < 2 || thaws != freezes {
				t.Errorf("%v after %d freezes and %d thaws", err, freezes, thaws)
			}
		})
	}
}

func TestSnapshot_ShowsNothingFromAfterTheThaw(t *testing.T) {
	t.Parallel()
	p := newPair(t, memory(t, ""))
	var want treetest.Description
	var frozen, thawed time.Time
	instant, err := snapshotOnce(t, p.from, p.to, func(context.Context) (func(), error) {
		want, frozen = treetest.Describe(t, p.from), time.Now()
		return func() {
			thawed = time.Now()
			must(t, os.RemoveAll(filepath.Join(p.from, "a")))
		}, nil
	}, time.Minute)
	must(t, err)
	if diff := want.Diff(treetest.Describe(t, p.to)); len(diff) > 0 || instant.Before(frozen) || instant.After(thawed) {
		t.Errorf("frozen %s, instant %s, thawed %s: %s", frozen, instant, thawed, diff)
	}
}
