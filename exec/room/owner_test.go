package room_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"skep/exec/room"
	"skep/store/needs"
)

// disk has 200 MB, so its reserve is 128 and its margin 160. Its one spare is a file of 30.
type disk struct {
	dir  string
	away error
}

func newDisk(t *testing.T, o *room.Owner, kind room.Kind) *disk {
	t.Helper()
	needs.Root(t)
	d := &disk{dir: t.TempDir()}
	if err := unix.Mount("tmpfs", d.dir, "tmpfs", 0, "size=200m"); err != nil {
		needs.Missing(t, "a tmpfs cannot be mounted")
	}
	t.Cleanup(func() { _ = unix.Unmount(d.dir, unix.MNT_DETACH) })
	d.put(t, "spare", 30)
	o.Add(room.Source{Dir: d.dir, Spares: func(context.Context) ([]room.Spare, error) {
		if !d.hasSpare() {
			return nil, d.away
		}
		return []room.Spare{{Kind: kind, Size: 30 * mb, Drop: func(context.Context) error { return os.Remove(filepath.Join(d.dir, "spare")) }}}, d.away
	}})
	return d
}

func (d *disk) put(t *testing.T, name string, size int) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(d.dir, name), make([]byte, size*mb), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (d *disk) hasSpare() bool { return unix.Access(filepath.Join(d.dir, "spare"), 0) == nil }

func TestMeter_FreesItsOwnDiskAndLeavesTheReserve(t *testing.T) {
	o := room.NewOwner(slog.New(slog.DiscardHandler))
	other, d := newDisk(t, o, room.BuildCache), newDisk(t, o, room.OldLog)
	if err := o.Meter(t.Context(), d.dir)(100 * mb); !errdefs.IsResourceExhausted(err) || !d.hasSpare() {
		t.Errorf("a file that can never fit: %v; the spare is left: %v", err, d.hasSpare())
	}
	f, err := os.Create(filepath.Join(d.dir, "layer"))
	for w := o.Meter(t.Context(), d.dir).Before(f); err == nil; {
		_, err = w.Write(make([]byte, mb))
	}
	_ = f.Close()
	space, _ := room.Measure(d.dir)
	if !errdefs.IsResourceExhausted(err) || space.Free < 128*mb || space.Free > 140*mb {
		t.Errorf("the stream has ended with %d MB free: %v", space.Free/mb, err)
	}
	if !strings.Contains(err.Error(), "no space left on ") {
		t.Errorf("the scheduler would not recognise %q", err)
	}
	if d.hasSpare() || !other.hasSpare() {
		t.Errorf("its own spare is left: %v; that of the other disk: %v", d.hasSpare(), other.hasSpare())
	}
	d.put(t, "database", 20)
	if err = o.Meter(t.Context(), d.dir)(mb); err != nil {
		t.Errorf("a small change on a disk that is nearly full: %v", err)
	}
	o.Waive(d.dir)
	if err = o.Meter(t.Context(), d.dir)(50 * mb); err != nil {
		t.Errorf("an admin's tool: %v", err)
	}
}

func TestTidy_WaitsForALeaderUntilTheReserve(t *testing.T) {
	o := room.NewOwner(slog.New(slog.DiscardHandler))
	d := newDisk(t, o, room.EarlierState)
	d.away = errors.New("no leader")
	d.put(t, "database", 30)
	if o.Tidy(t.Context(), d.dir); !d.hasSpare() || !errors.Is(o.Failure(), d.away) {
		t.Errorf("below the margin the state is left: %v; failure: %v", d.hasSpare(), o.Failure())
	}
	d.put(t, "database", 60)
	if o.Tidy(t.Context(), d.dir); d.hasSpare() {
		t.Error("the state is left within the reserve")
	}
}

func TestTidy_LeavesStatesThatFreeNextToNothing(t *testing.T) {
	o := room.NewOwner(slog.New(slog.DiscardHandler))
	d := newDisk(t, o, room.Mirror)
	dropped := 0
	state := func(size int64) room.Spare {
		return room.Spare{Kind: room.EarlierState, Measure: func(context.Context) int64 { return size }, Drop: func(context.Context) error { dropped++; return nil }}
	}
	o.Add(room.Source{Dir: d.dir, Spares: func(context.Context) ([]room.Spare, error) {
		return []room.Spare{state(5 * mb), state(1000), state(1000)}, nil
	}})
	d.put(t, "database", 30)
	if o.Tidy(t.Context(), d.dir); dropped != 1 {
		t.Errorf("%d states are deleted, want only the large one", dropped)
	}
}

func TestIsLow_CountsSparesAsRoomAndDoesNotFlap(t *testing.T) {
	o := room.NewOwner(slog.New(slog.DiscardHandler))
	d := newDisk(t, o, room.BuildCache)
	if _, err := o.Freeable(t.Context(), d.dir); err != nil {
		t.Fatal(err)
	}
	low := false
	for _, step := range []struct {
		database int
		want     bool
	}{{50, false}, {55, true}, {50, true}, {45, false}} {
		d.put(t, "database", step.database)
		if low = o.IsLow(d.dir, low); low != step.want {
			t.Errorf("%+v: low: %t", step, low)
		}
	}
}

func TestRule_OneThresholdGovernsDeletingAndWarning(t *testing.T) {
	o := room.NewOwner(slog.New(slog.DiscardHandler))
	d := newDisk(t, o, room.TaskLayer)
	anywhere := func(string) bool { return true }
	for _, step := range []struct {
		database, deleted int
		short             bool
	}{
		{database: 10},             // exactly the margin is free
		{database: 11, deleted: 1}, // the deletion helps
		{database: 40, deleted: 1},
		{database: 41, deleted: 1, short: true},
		{database: 40, deleted: 1},
	} {
		d.put(t, "database", step.database)
		o.Tidy(t.Context(), d.dir)
		deleted := o.Deleted(time.Now(), anywhere)
		if len(deleted) != step.deleted || d.hasSpare() != (step.deleted == 0) || (len(o.Short()) > 0) != step.short {
			t.Errorf("%+v: deleted: %+v; the spare is left: %t; short: %q", step, deleted, d.hasSpare(), o.Short())
		}
	}
	if deleted := o.Deleted(time.Now().Add(25*time.Hour), anywhere); len(deleted) > 0 {
		t.Errorf("reported after a day: %+v", deleted)
	}
}
