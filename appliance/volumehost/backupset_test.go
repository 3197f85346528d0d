package volumehost_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/appliance/volumehost"
	"skep/appliance/wire/volumerpc"
	"skep/exec/room"
	"skep/exec/treesync"
	"skep/exec/treesync/treetest"
	"skep/exec/volumes"
	"skep/store/backupspec"
	"skep/store/needs"
	"skep/store/object"
)

var walRef = volumerpc.Ref{ID: "id0", Name: "wal", Epoch: 1}

// withLog creates the volume wal, and returns a request for it and pg. log gets the outcome for wal.
func withLog(t *testing.T, c *volumerpc.Client) (req volumerpc.BackupRequest, log *backupOutcome) {
	t.Helper()
	must(t, c.Activate(t.Context(), "a", walRef, volumerpc.Source{Origin: object.OriginNew}))
	req, log = backupRequest(t), new(backupOutcome)
	req.With = []volumerpc.BackupRequest{{Ref: walRef, Repository: volumerpc.Repository{Target: req.Target, Volume: "wal"}}}
	req.Report = func(_ string, made *object.Backup, err error) { *log = backupOutcome{made, err} }
	return req, log
}

type backupOutcome struct {
	made *object.Backup
	err  error
}

// restored unpacks a backup on b, and returns its directory.
func restored(t *testing.T, c *volumerpc.Client, b *machine, req volumerpc.BackupRequest, id string) string {
	t.Helper()
	_, err := c.Unpack(t.Context(), "b", req.Ref, req.Repository, id, nil)
	must(t, err)
	held, _ := b.Slot(req.ID, volumes.Unpacked)
	return held.Data
}

func TestRule_ATasksVolumesAreBackedUpAsOfOneInstant(t *testing.T) {
	needs.Slow(t)
	c, a, b := pair(t)
	req, log := withLog(t, c)
	_, err := c.Copy(t.Context(), syncRequest(1, "a", "b", volumerpc.Instant), nil) // pg has a mirror, and wal has none
	must(t, err, c.Drop(t.Context(), "b", at(1), volumerpc.Copy))
	commits := 0
	a.freeze = func(context.Context) error {
		commits++
		text := fmt.Append(nil, commits)
		return errors.Join(os.WriteFile(a.Path("pg")+"/f", text, 0o600), os.WriteFile(a.Path("wal")+"/f", text, 0o600))
	}
	made, err := c.Backup(t.Context(), "a", req)
	must(t, err, log.err)
	table, _ := os.ReadFile(restored(t, c, b, req, made.ID) + "/f")
	logged, _ := os.ReadFile(restored(t, c, b, req.With[0], log.made.ID) + "/f")
	if made.Taken != log.made.Taken || len(table) == 0 || !bytes.Equal(table, logged) {
		t.Errorf("the table of %d is at %q, and the log of %d at %q", made.Taken, table, log.made.Taken, logged)
	}
}

func TestBackupSet_KeepsBothHalvesOfAnInstant(t *testing.T) {
	needs.Slow(t)
	c, a, _ := pair(t)
	req, log := withLog(t, c)
	must(t, os.WriteFile(a.Path("wal")+"/f", []byte("log"), 0o600))
	req.Keep, req.With[0].Keep = backupspec.Keep{Last: 1}, backupspec.Keep{Last: 2}
	var made []int64
	for range 3 {
		b, err := c.Backup(t.Context(), "a", req)
		must(t, err, log.err)
		made = append(made, b.Taken)
	}
	wantInstants := func(repo volumerpc.Repository, want []int64) {
		t.Helper()
		list, err := c.Backups(t.Context(), "a", repo)
		must(t, err)
		if !slices.EqualFunc(list, want, func(b object.Backup, taken int64) bool { return b.Taken == taken }) {
			t.Fatalf("%s has %+v, want the instants %v", repo.Volume, list, want)
		}
	}
	wantInstants(req.Repository, made[1:])
	wantInstants(req.With[0].Repository, made[1:])

	// The log's repository fails. The table is still backed up, and keeps the backups that fit those of the log.
	req.With[0].Volume = "not/valid"
	alone, err := c.Backup(t.Context(), "a", req)
	if must(t, err); log.err == nil {
		t.Fatal("the log's failure is not reported")
	}
	made = append(made, alone.Taken)
	wantInstants(req.Repository, made[1:])

	// A retry that fails again gives the volume that is not due no further backup.
	retry := req.With[0]
	retry.MaxPause, req.With, req.Optional = req.MaxPause, nil, true
	retry.With = []volumerpc.BackupRequest{req}
	if _, err = c.Backup(t.Context(), "a", retry); err == nil {
		t.Fatal("the retry has succeeded")
	}
	wantInstants(req.Repository, made[1:])
}

// onExt4 gives a machine an empty home on a disk of 512 MiB. Files on a tmpfs never count as idle.
func (m *machine) onExt4(t *testing.T, c *volumerpc.Client) {
	t.Helper()
	needs.Slow(t)
	needs.Root(t)
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	must(t, exec.CommandContext(t.Context(), needs.Program(t, "mkfs.ext4"), "-q", "-m0", "-b4096", image, "512M").Run())
	if out, err := exec.CommandContext(t.Context(), "mount", "-o", "loop", image, dir).CombinedOutput(); err != nil {
		needs.Extra(t, "cannot mount a file system in a file: %s", out)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	must(t, os.Remove(filepath.Join(dir, "lost+found")))
	store, err := volumes.Open(volumes.Config{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	m.room = room.NewOwner(slog.New(slog.DiscardHandler))
	m.start(t, store)
	must(t, c.Activate(t.Context(), "a", at(1), volumerpc.Source{Origin: object.OriginNew}))
}

func (m *machine) mirrorSize(t *testing.T) int64 {
	t.Helper()
	size, err := treesync.Measure(t.Context(), m.Mirror(at(1).ID))
	must(t, err)
	return size.Size
}

// fillShare writes a file that takes a share of the disk.
func (m *machine) fillShare(t *testing.T, name string, percent int64) {
	t.Helper()
	space, err := room.Measure(m.Dir())
	must(t, err, os.WriteFile(filepath.Join(m.Path("pg"), name), bytes.Repeat([]byte{1}, int(space.Size*percent/100)), 0o600))
}

func TestRule_ABackupNeedsLocalSpaceOnlyForFilesThatChange(t *testing.T) {
	c, a, b := pair(t)
	a.onExt4(t, c)
	req := backupRequest(t)
	a.fillShare(t, "upload", 20)
	_, err := c.Backup(t.Context(), "a", req)
	must(t, err)
	req.Uncopied = true
	a.fillShare(t, "database", 60) // as by a service that has just stopped
	a.freeze = func(context.Context) error { return os.WriteFile(a.Path("pg")+"/f", []byte("at the freeze"), 0o600) }
	made, err := c.Backup(t.Context(), "a", req)
	must(t, err)
	if size := a.mirrorSize(t); size > 1<<20 {
		t.Errorf("the mirror has %d bytes", size)
	}
	treetest.Equal(t, a.Path("pg"), restored(t, c, b, req, made.ID))
}

func TestBackupSet_GoesOnWithoutAVolumeWhoseMirrorDoesNotFit(t *testing.T) {
	c, a, b := pair(t)
	a.onExt4(t, c)
	req, log := withLog(t, c)
	must(t, os.WriteFile(a.Path("wal")+"/f", []byte("log"), 0o600))
	a.fillShare(t, "database", 55)
	a.freeze = func(context.Context) error { return os.Chtimes(a.Path("pg")+"/database", time.Now(), time.Now()) }
	if _, err := c.Backup(t.Context(), "a", req); err == nil || log.err != nil {
		t.Fatalf("the database has %v and the other volume %v, want only the first to fail", err, log.err)
	}
	treetest.Equal(t, a.Path("wal"), restored(t, c, b, req.With[0], log.made.ID))

	// A user asks for the small volume alone. The error belongs to the large one.
	small := req.With[0]
	req.With, req.Optional = nil, true
	small.MaxPause, small.Report, small.With = req.MaxPause, req.Report, []volumerpc.BackupRequest{req}
	if _, err := c.Backup(t.Context(), "a", small); err != nil || log.err == nil {
		t.Errorf("the small volume has %v and the database %v, want only the second to fail", err, log.err)
	}
}

func TestBackup_StoresEveryFileAsItWasAtTheFreeze(t *testing.T) {
	for _, phase := range []string{"while it is read", "just before the freeze", "after the freeze"} {
		t.Run(phase, func(t *testing.T) { changeIdleFiles(t, phase) })
	}
}

// changeIdleFiles changes idle files in every way during one phase of a backup.
func changeIdleFiles(t *testing.T, phase string) {
	t.Helper()
	c, a, b := pair(t)
	a.onExt4(t, c)
	at := func(name string) string { return filepath.Join(a.Path("pg"), name) }
	treetest.Make(t, at("kinds"))
	must(t, os.Mkdir(at("folder"), 0o700))
	for i, name := range []string{"a-written", "mapped", "deleted", "renamed", "replaced", "cut", "folder/file", "linked"} {
		must(t, os.WriteFile(at(name), treetest.Bytes(uint64(i), 6<<20), 0o600))
	}
	file, err := os.OpenFile(at("mapped"), os.O_RDWR, 0)
	must(t, err)
	defer file.Close()
	mapping, err := unix.Mmap(int(file.Fd()), 0, 4096, unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	defer func() { _ = unix.Munmap(mapping) }()
	mapping[0]++ // The page is dirty now, so further writes do not change the file's times.
	change := sync.OnceFunc(func() {
		mapping[1]++
		info, err := os.Stat(at("a-written"))
		must(t, err, os.WriteFile(at("a-written"), treetest.Bytes(100, 6<<20), 0o600), os.Chtimes(at("a-written"), info.ModTime(), info.ModTime()))
		must(t, os.Remove(at("deleted")), os.Rename(at("renamed"), at("replaced")), os.Truncate(at("cut"), 5),
			os.Rename(at("folder"), at("moved")), os.Link(at("linked"), at("second name")))
	})
	var want treetest.Description
	a.freeze = func(context.Context) error {
		if phase == "just before the freeze" {
			change()
		}
		want = treetest.Describe(t, a.Path("pg"))
		return nil
	}
	req := backupRequest(t)
	req.Uncopied = true
	withoutWire(t, &req)
	req.Progress = func(done, _ int64) {
		isWithinFirstFile := done > 0 && done < 6<<20
		if phase == "while it is read" && isWithinFirstFile || phase == "after the freeze" && want != nil {
			change()
		}
	}
	made, err := a.host.Backup(t.Context(), req)
	must(t, err)
	if _, err = os.Stat(at("moved")); err != nil {
		t.Fatalf("the files were not changed: %v", err)
	}
	if diff := want.Diff(treetest.Describe(t, restored(t, c, b, req, made.ID))); len(diff) > 0 {
		t.Errorf("the backup differs from the volume at the freeze: %s", diff)
	}

	// The next backup finds the changes, and frees the copies of the files, which have become idle again.
	must(t, c.Drop(t.Context(), "b", req.Ref, volumerpc.Unpacked), os.WriteFile(at("new"), make([]byte, 8<<20), 0o600))
	made, err = a.host.Backup(t.Context(), req)
	must(t, err)
	treetest.Equal(t, a.Path("pg"), restored(t, c, b, req, made.ID))
	if size := a.mirrorSize(t); size > 1<<20 {
		t.Errorf("the mirror still has %d bytes", size)
	}
}

func TestMirrorShortages_NameADatabaseThatWillNotFit(t *testing.T) {
	c, a, _ := pair(t)
	a.onExt4(t, c)
	a.Resume(&volumes.Visit{Container: "c", Runs: true, Task: true, Writes: map[string]bool{"pg": true}})
	_, err := c.List(t.Context(), "a", at(1).ID)
	must(t, err)
	measure := func() []volumehost.MirrorShortage { return a.host.MeasureShortages(t.Context(), time.Now()) }
	a.fillShare(t, "database", 50)
	if got := slices.Concat(measure(), measure()); len(got) > 0 {
		t.Errorf("a file that was written once: %+v", got)
	}
	must(t, os.Truncate(a.Path("pg")+"/database", 180<<20))
	if got := measure(); len(got) != 1 || got[0].Volume != "pg" {
		t.Errorf("a file that keeps changing: %+v", got)
	}
	_, err = c.List(t.Context(), "a")
	if got := measure(); err != nil || len(got) > 0 {
		t.Errorf("with a dump: %+v, %v", got, err)
	}
}

func TestMirrorShortages_NameAVolumeWithTooManyFiles(t *testing.T) {
	c, a, _ := pair(t)
	a.onExt4(t, c)
	_, listErr := c.List(t.Context(), "a", at(1).ID)
	space, err := room.Measure(a.Dir())
	must(t, listErr, err)
	for i := range space.Files / 2 {
		must(t, os.WriteFile(fmt.Sprint(a.Path("pg"), "/", i), nil, 0o600))
	}
	if got := a.host.MeasureShortages(t.Context(), time.Now()); len(got) != 1 || !got[0].Inodes {
		t.Errorf("got %+v", got)
	}
}
