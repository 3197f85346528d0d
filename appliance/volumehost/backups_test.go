package volumehost_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/crypto/scrypt"
	"golang.org/x/sys/unix"

	"skep/appliance/wire/volumerpc"
	"skep/exec/room"
	"skep/exec/treesync/treetest"
	"skep/exec/volumes"
	"skep/store/backupspec"
	"skep/store/needs"
	"skep/store/object"
)

func backupRequest(t *testing.T) volumerpc.BackupRequest {
	t.Helper()
	target := []byte("RESTIC_REPOSITORY=" + t.TempDir() + "\nRESTIC_PASSWORD=right\n")
	return volumerpc.BackupRequest{Ref: at(1), Repository: volumerpc.Repository{Target: target, Volume: "pg"}, MaxPause: time.Minute}
}

func TestBackup_IsRestoredBesideThePresentData(t *testing.T) {
	needs.Slow(t)
	c, a, _ := pair(t)
	ctx, req := t.Context(), backupRequest(t)
	none, err := c.Backups(ctx, "b", req.Repository)
	must(t, err)
	made, err := c.Backup(ctx, "a", req)
	must(t, err)
	list, err := c.Backups(ctx, "b", req.Repository)
	if err != nil || len(none) != 0 || len(list) != 1 || list[0].ID != made.ID || made.Files != 1 || made.Size != 5 {
		t.Fatalf("got %+v, %v after %+v", list, err, made)
	}
	wrong := volumerpc.Repository{Target: bytes.Replace(req.Target, []byte("=right"), []byte("=wrong"), 1), Volume: "pg"}
	if _, err = c.Backups(ctx, "b", wrong); err == nil || errdefs.IsUnavailable(err) {
		t.Errorf("a wrong password: %v", err)
	}
	a.put(t, "second")
	_, err = c.Unpack(ctx, "a", at(1), req.Repository, made.ID, nil)
	must(t, err, c.Activate(ctx, "a", at(2), volumerpc.Source{Origin: object.OriginBackup}))
	a.has(t, "pg", "f", "first")
	a.has(t, "pg.diverged-1", "f", "second")
	if !a.Replaced("pg.diverged-1") {
		t.Error("the node does not know that a user has replaced the data")
	}
}

func TestBackup_KeepsItsInstantAndDelaysNoCopy(t *testing.T) {
	needs.Slow(t)
	c, a, b := pair(t)
	ctx, req := t.Context(), backupRequest(t)
	big, path := bytes.Repeat([]byte("0123456789"), 1<<20), filepath.Join(a.Path("pg"), "big")
	_, err := c.Copy(ctx, syncRequest(1, "a", "b", volumerpc.Instant), nil) // The backup shares the mirror of the copies.
	must(t, err)
	var frozen atomic.Bool
	a.freeze = func(context.Context) error {
		if frozen.Swap(true) {
			return nil
		}
		return os.WriteFile(path, big, 0o600) // too late for the draft, so the backup reads it from the mirror
	}
	withoutWire(t, &req)
	copyMeanwhile := sync.OnceValue(func() error {
		changed := errors.Join(os.WriteFile(path, make([]byte, 7<<20), 0o600), os.Remove(filepath.Join(a.Path("pg"), "f")))
		_, err := c.Copy(ctx, syncRequest(1, "a", "b", volumerpc.Instant), nil)
		return errors.Join(changed, err)
	})
	req.Progress = func(_, _ int64) { // after the first chunk of the first file
		if frozen.Load() {
			_ = copyMeanwhile()
		}
	}
	made, err := a.host.Backup(ctx, req)
	must(t, err)
	if held, _ := b.Slot(at(1).ID, volumes.Copy); held.Taken <= made.Taken {
		t.Fatalf("no copy was made during the backup: %v", copyMeanwhile())
	}
	_, err = c.Unpack(ctx, "a", at(1), req.Repository, made.ID, nil)
	must(t, err, c.Activate(ctx, "a", at(2), volumerpc.Source{Origin: object.OriginBackup}))
	a.has(t, "pg", "f", "first")
	a.has(t, "pg", "big", string(big))
}

func TestDump_IsSavedOnlyIfItSucceeds(t *testing.T) {
	needs.Slow(t)
	needs.Root(t) // a restored dump belongs to root
	c, a, b := pair(t)
	ctx, req := t.Context(), backupRequest(t)
	req.Dump = "pg_dumpall"
	if _, err := c.Backup(ctx, "a", req); !errdefs.IsFailedPrecondition(err) {
		t.Fatalf("without a task: %v", err)
	}
	a.Resume(&volumes.Visit{Container: "c", Runs: true, Task: true, Writes: map[string]bool{"pg": true}})
	a.code = 3
	if made, err := c.Backup(ctx, "a", req); made != nil || err == nil || !strings.Contains(err.Error(), `code 3: "last words"`) {
		t.Fatalf("got %v, %v", made, err)
	}
	a.code = 0
	made, err := c.Backup(ctx, "a", req)
	must(t, err)
	if list, failed := c.Backups(ctx, "a", req.Repository); len(list) != 1 || !list[0].Dump {
		t.Fatalf("got %+v, %v", list, failed)
	}
	_, err = c.Unpack(ctx, "b", at(1), req.Repository, made.ID, nil)
	must(t, err, c.Activate(ctx, "b", at(2), volumerpc.Source{Origin: object.OriginBackup}))
	b.has(t, "pg", "dump", "sh -e -c pg_dumpall")
}

func TestDump_ThatHangsIsKilledAndHoldsUpNoCopy(t *testing.T) {
	c, a, _ := pair(t)
	req, ended := backupRequest(t), make(chan error, 1)
	req.Dump = "pg_dumpall"
	a.hung = make(chan struct{})
	a.Resume(&volumes.Visit{Container: "c", Runs: true, Task: true, Writes: map[string]bool{"pg": true}})
	req.Silence = time.Millisecond
	if _, err := c.Backup(t.Context(), "a", req); err == nil || !strings.Contains(err.Error(), "printed nothing") || !a.killed.Load() {
		t.Fatalf("got %v; killed: %v", err, a.killed.Load())
	}
	req.Silence = 0
	a.hung = make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		_, err := c.Backup(ctx, "a", req)
		ended <- err
	}()
	<-a.hung
	_, err := c.Copy(ctx, syncRequest(1, "a", "b", volumerpc.Instant), nil)
	cancel()
	if must(t, err); !errors.Is(<-ended, context.Canceled) {
		t.Error("the dump had ended before the copy")
	}
}

func TestVerify_FindsDamageThatTheNextBackupMends(t *testing.T) {
	needs.Slow(t)
	c, a, _ := pair(t)
	ctx, req := t.Context(), backupRequest(t)
	a.put(t, string(treetest.Bytes(1, 64<<10)))
	made, err := c.Backup(ctx, "a", req)
	must(t, err)
	restoreTest := volumerpc.RestoreTest{Ref: req.Ref, Repository: req.Repository, Snapshot: made.ID, Scratch: true}
	if proof, failed := c.Verify(ctx, "a", restoreTest); failed != nil || !proof.Restored || proof.Backup.Proved == 0 {
		t.Fatalf("got %+v, %v", proof, failed)
	}
	target, err := backupspec.ParseTarget(req.Target)
	must(t, err)
	packs, _ := filepath.Glob(target.Path + "/volumes/pg/data/*/*")
	// The largest pack has the file's data. The next backup does not repeat the trees if the file has become idle since.
	size := func(name string) int64 {
		info, err := os.Stat(name)
		must(t, err)
		return info.Size()
	}
	must(t, os.Truncate(slices.MaxFunc(packs, func(a, b string) int { return int(size(a) - size(b)) }), 20))
	if proof, failed := c.Verify(ctx, "a", restoreTest); !errdefs.IsDataLoss(failed) || proof.Backup.Flaw != object.FlawDamaged {
		t.Fatalf("got %+v, %v", proof, failed)
	}
	if _, err = c.Unpack(ctx, "a", req.Ref, req.Repository, made.ID, nil); err == nil || len(a.Diverged()) > 0 {
		t.Fatalf("a restore of the damaged backup: %v, and it leaves %v", err, a.Diverged())
	}
	_, err = c.Backup(ctx, "a", req)
	must(t, err)
	_, err = c.Verify(ctx, "a", restoreTest)
	left, unlisted := a.List(ctx, false)
	if must(t, err, unlisted); len(left) != 1 {
		t.Errorf("scratch space is left: %+v", left)
	}
}

func TestBackup_WithoutTheServicesDataIsNeverProved(t *testing.T) {
	needs.Slow(t)
	c, a, _ := pair(t)
	ctx, req := t.Context(), backupRequest(t)
	must(t, os.MkdirAll(a.Path("inner"), 0o700), os.WriteFile(a.Path("inner")+"/rows", []byte("1"), 0o600), os.Remove(a.Path("pg")+"/f"))
	below := map[string]map[string]string{"pg": {"/db/data": "inner", "/db/run": "unused"}}
	a.Resume(&volumes.Visit{Container: "c", Runs: true, Task: true, Writes: map[string]bool{"pg": true}, Below: below})
	for _, step := range []struct {
		name     string
		backedUp []string
		accept   bool
		want     object.BackupFlaw
	}{
		{name: "the image's VOLUME has the data", want: object.FlawPartial},
		{name: "that has its own backups", backedUp: []string{"inner"}, want: object.FlawEmpty},
		{name: "accepted", accept: true},
		{name: "a day later"},
	} {
		req.BackedUp, req.Accept = step.backedUp, step.accept
		made, err := c.Backup(ctx, "a", req)
		must(t, err)
		proof, err := c.Verify(ctx, "a", volumerpc.RestoreTest{Ref: req.Ref, Repository: req.Repository, Snapshot: made.ID})
		must(t, err)
		if proved := proof.Backup.Proved != 0; made.Flaw != step.want || proved != (step.want == "") {
			t.Errorf("%s: made %+v, proved %+v", step.name, made, proof.Backup)
		}
	}
}

// useSmallDisk gives a machine a disk of 400 MiB.
func (m *machine) useSmallDisk(t *testing.T) {
	t.Helper()
	needs.Root(t)
	small := t.TempDir()
	if err := unix.Mount("tmpfs", small, "tmpfs", 0, "size=400m"); err != nil {
		needs.Missing(t, "cannot mount a tmpfs: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(small, unix.MNT_DETACH) })
	store, err := volumes.Open(volumes.Config{Dir: small, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	m.room = room.NewOwner(slog.New(slog.DiscardHandler))
	m.start(t, store)
	m.room.Add(room.Source{Dir: m.Dir(), Spares: m.host.Spares})
}

// onSmallDisk gives a machine an empty home on such a disk, and tidies that.
func (m *machine) onSmallDisk(t *testing.T, c *volumerpc.Client) {
	t.Helper()
	m.useSmallDisk(t)
	must(t, c.Activate(t.Context(), "a", at(1), volumerpc.Source{Origin: object.OriginNew}))
	var tidying sync.WaitGroup
	t.Cleanup(tidying.Wait)
	tidying.Go(func() { _ = m.room.Run(t.Context()) })
}

func TestUnpack_TakesTheRoomOfTheMirror(t *testing.T) {
	needs.Slow(t)
	c, a, _ := pair(t)
	ctx, req := t.Context(), backupRequest(t)
	a.onSmallDisk(t, c)
	a.put(t, strings.Repeat("x", 130<<20))
	made, err := c.Backup(ctx, "a", req)
	must(t, err)
	_, err = c.Unpack(ctx, "a", at(1), req.Repository, made.ID, nil)
	must(t, err)
}

// The watch of the disk deletes mirrors just when a restore needs their room.
func TestUnpack_WaitsForTheRoomOfAMirrorThatIsBeingDeleted(t *testing.T) {
	needs.Slow(t)
	c, a, _ := pair(t)
	ctx, req := t.Context(), backupRequest(t)
	a.onSmallDisk(t, c)
	a.put(t, strings.Repeat("x", 40<<20))
	made, err := c.Backup(ctx, "a", req)
	must(t, err)

	// The mirror gets a large file, whose room is free only when the last of very many names has gone.
	mirror := a.Mirror(at(1).ID)
	large := filepath.Join(mirror, "large")
	must(t, os.WriteFile(large, nil, 0o600))
	for i := range 60_000 {
		must(t, os.Link(large, large+strconv.Itoa(i)))
	}
	a.host.Stop() // ends the watch: the test deletes the mirror in its place

	dropped := make(chan error, 1)
	fillAndDrop := sync.OnceFunc(func() {
		if err := os.WriteFile(large, make([]byte, 296<<20), 0o600); err != nil {
			t.Error(err)
		}
		go func() { dropped <- a.DropMirror(at(1).ID) }()
		for gone := false; !gone && len(dropped) == 0; {
			_, err := os.Lstat(mirror)
			gone = err != nil
		}
	})
	withoutWire(t, &req)
	_, err = a.host.Unpack(ctx, at(1), req.Repository, made.ID, func(_, _ int64) { fillAndDrop() })
	must(t, err)
	must(t, <-dropped)
}

// withoutWire prepares a request for the host itself, which then waits for the function that is told its progress.
func withoutWire(t *testing.T, req *volumerpc.BackupRequest) {
	t.Helper()
	target, err := backupspec.ParseTarget(req.Target)
	must(t, err)
	req.Access = &volumerpc.Access{Target: target, Derive: func(salt []byte, n, r, p int) ([]byte, error) {
		return scrypt.Key([]byte(target.Password), salt, n, r, p, 64)
	}}
}
