package volumehost_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/store/object"
	rules "skep/store/volumes"
)

func TestGroup_IsCopiedAtOneInstant(t *testing.T) {
	c, a, b := pair(t)
	ctx, wal := t.Context(), volumerpc.Ref{ID: "id0", Name: "wal", Epoch: 1}
	must(t, c.Activate(ctx, "a", wal, volumerpc.Source{Origin: object.OriginNew}))
	log := func(text string) error { return os.WriteFile(filepath.Join(a.Path("wal"), "f"), []byte(text), 0o600) }
	a.freeze = func(context.Context) error { return log("last write before the freeze") }
	first := syncRequest(1, "a", "b", volumerpc.Instant)
	first.With = []volumerpc.Ref{wal}
	sent, err := c.Copy(ctx, first, nil)
	must(t, err, log("later"))
	a.freeze = func(context.Context) error { return nil }

	second := syncRequest(1, "a", "b", volumerpc.Instant)
	second.Ref = wal
	second.At = sent.Taken
	between := backupRequest(t)
	between.Ref = wal
	_, err = c.Backup(ctx, "a", between)
	must(t, err)
	same, err := c.Copy(ctx, second, nil)
	must(t, err)
	if same.Taken != sent.Taken || same.Size == 0 {
		t.Fatalf("the copies are %+v and %+v", sent, same)
	}
	held, _ := b.Slot(wal.ID, "copy")
	if got, _ := os.ReadFile(filepath.Join(held.Data, "f")); string(got) != "last write before the freeze" {
		t.Fatalf("the copy has %q", got)
	}

	must(t, c.DropMirror(ctx, "a", wal))
	if again, failed := c.Copy(ctx, second, nil); failed != nil || again.Taken <= sent.Taken {
		t.Errorf("without the mirror of that instant: got %+v, %v", again, failed)
	}
}

// The state before a loss is of no use to a database without its log of the same instant.
func TestGroup_KeepsTheInstantBeforeALossOfOneVolume(t *testing.T) {
	t.Run("the data is sent first", func(t *testing.T) { loseOneOfAGroup(t, false) })
	t.Run("the log is sent first", func(t *testing.T) { loseOneOfAGroup(t, true) })
}

func loseOneOfAGroup(t *testing.T, logGoesFirst bool) {
	t.Helper()
	c, a, b := pair(t)
	refs := []volumerpc.Ref{at(1), {ID: "id0", Name: "wal", Epoch: 1}}
	wal := refs[1]
	must(t, c.Activate(t.Context(), "a", wal, volumerpc.Source{Origin: object.OriginNew}))
	if logGoesFirst {
		slices.Reverse(refs)
	}
	syncEach := func(logs ...string) {
		for _, text := range logs {
			must(t, os.WriteFile(filepath.Join(a.Path("wal"), "f"), []byte(text), 0o600))
			first, second := syncRequest(1, "a", "b", volumerpc.Instant), syncRequest(1, "a", "b", volumerpc.Instant)
			first.Ref, first.With = refs[0], refs[1:]
			sent, err := c.Copy(t.Context(), first, nil)
			must(t, err)
			second.Ref, second.At = refs[1], sent.Taken
			_, err = c.Copy(t.Context(), second, nil)
			must(t, err)
		}
	}
	a.create(t, "table%d", 20)
	syncEach("1111", "2222", "good")
	a.remove(t, "table1?") // the beginning of the deletion is no loss yet
	syncEach("3333", "4444", "5555")
	a.remove(t, "*")
	syncEach("6666", "7777", "8888")

	before := b.BeforeLoss()
	states := dataDirsOnB(t, c, rules.Earlier)
	i := slices.IndexFunc(states, func(d rules.DataDir) bool { return d.Name == "wal" && len(before) == 1 && d.Taken == before[0].Taken })
	if i < 0 {
		t.Fatalf("the log has no state of %+v: %+v", before, states)
	}
	wal.Epoch++
	must(t, c.Activate(t.Context(), "b", wal, volumerpc.Source{Origin: object.OriginKept, Key: states[i].Key}))
	b.has(t, "wal", "f", "good")
}

func TestList_AHomeIsVacantUntilItsFirstFile(t *testing.T) {
	c, a, _ := pair(t)
	dir := a.Path("pg")
	home := func() volumerpc.Held {
		list, err := c.List(t.Context(), "a")
		must(t, err)
		return list.Held[0]
	}
	must(t, os.Remove(filepath.Join(dir, "f")), os.Mkdir(filepath.Join(dir, "run"), 0o700), os.WriteFile(filepath.Join(dir, "run", "socket.lock"), []byte("7"), 0o600))
	if h := home(); !h.Vacant || h.HasSocket {
		t.Errorf("with a lock file: %+v", h)
	}
	must(t, unix.Mknod(filepath.Join(dir, "run", "socket"), unix.S_IFSOCK|0o600, 0))
	if h := home(); !h.Vacant || !h.HasSocket {
		t.Errorf("with a socket: %+v", h)
	}
	must(t, os.WriteFile(filepath.Join(dir, "run", "PG_VERSION"), nil, 0o600))
	if home().Vacant {
		t.Error("a file that was just written does not count")
	}
}

// The leader would otherwise end the first sync of a volume that has grown since it was measured.
func TestSnapshot_CountsAsProgressOfItsSync(t *testing.T) {
	c, a, _ := pair(t)
	heard, hear := context.WithCancel(t.Context())
	defer hear()
	a.freeze = func(ctx context.Context) error {
		select {
		case <-heard.Done():
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	_, err := c.Copy(t.Context(), syncRequest(1, "a", "b", volumerpc.Instant), func(_, _ int64) { hear() })
	must(t, err)
}

func TestGroup_LeavesCopiesOfOneInstantWhenItMoves(t *testing.T) {
	c, _, _ := pair(t)
	ctx, wal := t.Context(), volumerpc.Ref{ID: "id0", Name: "wal", Epoch: 1}
	must(t, c.Activate(ctx, "a", wal, volumerpc.Source{Origin: object.OriginNew}))
	finish := func(ref volumerpc.Ref, move string) int64 {
		last := syncRequest(1, "a", "b", volumerpc.Final)
		last.Ref, last.Move = ref, move
		must(t, c.Close(ctx, "a", ref))
		sent, err := c.Copy(ctx, last, nil)
		must(t, err)
		return sent.Taken
	}
	if data, log, later := finish(at(1), "m1"), finish(wal, "m1"), finish(wal, "m2"); data != log || later <= log {
		t.Errorf("one move has the instants %d and %d, and the next %d", data, log, later)
	}
}

func TestAwaitChange_ReturnsForAWriteToAnyVolumeOfAGroup(t *testing.T) {
	c, a, _ := pair(t)
	wal := volumerpc.Ref{ID: "id0", Name: "wal", Epoch: 1}
	must(t, c.Activate(t.Context(), "a", wal, volumerpc.Source{Origin: object.OriginNew}))
	since := time.Now()
	for changed := true; changed; { // until the clock of the file system has moved on
		var err error
		since = time.Now()
		changed, err = treesync.ChangedSince(t.Context(), a.Path("wal"), since)
		must(t, err)
	}
	var written atomic.Bool
	write := time.AfterFunc(100*time.Millisecond, func() {
		written.Store(true)
		_ = os.WriteFile(filepath.Join(a.Path("wal"), "f"), nil, 0o600) // or the call never returns
	})
	defer write.Stop()
	must(t, c.AwaitChange(t.Context(), "a", []volumerpc.Ref{at(1), wal}, since.UnixNano()))
	if !written.Load() {
		t.Error("it has returned for idle volumes")
	}
	if err := c.AwaitChange(t.Context(), "a", []volumerpc.Ref{at(2)}, since.UnixNano()); err == nil {
		t.Error("it has watched a home of another epoch")
	}
}
