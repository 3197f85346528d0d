package restic

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"skep/exec/restic/backend"
	"skep/exec/restic/repofile"
	"skep/store/backupspec"
)

// hindered is a backend whose calls first pass a function, which may fail them.
type hindered struct {
	backend.Backend
	before func(ctx context.Context, verb, path string) error
}

func (h hindered) Save(ctx context.Context, path string, data []byte) error {
	if err := h.before(ctx, "save", path); err != nil {
		return err
	}
	return h.Backend.Save(ctx, path, data)
}

func (h hindered) Load(ctx context.Context, path string, offset, length int64) ([]byte, error) {
	if err := h.before(ctx, "load", path); err != nil {
		return nil, err
	}
	return h.Backend.Load(ctx, path, offset, length)
}

func (h hindered) Remove(ctx context.Context, path string) error {
	if err := h.before(ctx, "remove", path); err != nil {
		return err
	}
	return h.Backend.Remove(ctx, path)
}

func (f fixture) hinder(before func(ctx context.Context, verb, path string) error) fixture {
	return fixture{&Repository{hindered{f.store, before}, f.codec}, f.target}
}

// failing returns f with an error for one kind of call to the paths that have a part.
func (f fixture) failing(verb, part string, err error) fixture {
	return f.hinder(func(_ context.Context, v, path string) error {
		if v == verb && strings.Contains(path, part) {
			return err
		}
		return nil
	})
}

func TestBackup_IsWholeAlthoughTheMendCannotBeFinished(t *testing.T) {
	for cause, obstruct := range map[string]func(t *testing.T, f fixture, pack string) fixture{
		"is locked": func(t *testing.T, f fixture, _ string) fixture {
			t.Helper()
			_, err := f.saveDocument(t.Context(), locksDir, repofile.Lock{Time: time.Now()})
			must(t, err)
			return f
		},
		"input/output error":      func(_ *testing.T, f fixture, pack string) fixture { return f.failing("load", pack, syscall.EIO) },
		"permission denied":       func(_ *testing.T, f fixture, _ string) fixture { return f.failing("remove", "index/", syscall.EACCES) },
		"operation not permitted": func(_ *testing.T, f fixture, _ string) fixture { return f.failing("remove", "notes/", syscall.EPERM) },
		"no space left":           func(_ *testing.T, f fixture, _ string) fixture { return f.failing("save", asideDir, syscall.ENOSPC) },
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			f, ctx, dir := inFolder(t), t.Context(), dirWith(t, noise(1, 300_000))
			old := f.backup(t, dir)
			pack := filepath.Base(f.spoil(t))
			if _, err := f.ReadBack(ctx, old.ID, nil); !errors.Is(err, ErrDamaged) {
				t.Fatalf("got %v", err)
			}
			stuck := obstruct(t, f, pack)
			var added int64
			for range 2 {
				s := stuck.backup(t, dir)
				sameTree(t, stuck.restore(t, s.ID), dir)
				wantError(t, s.Unmended, cause)
				if _, byID := stuck.listed(t); byID[s.ID].Damaged || !errors.Is(s.Unmended, ErrDamaged) {
					t.Fatalf("got %+v, %v", byID[s.ID], s.Unmended)
				}
				wantError(t, stuck.Forget(ctx, backupspec.Keep{Last: 1}, nil, s.ID), "not been repaired")
				added += s.Added
			}
			if added > 400_000 {
				t.Errorf("the lost data was stored more than once: %d bytes", added)
			}
			for _, lock := range f.files(t, "locks/*") {
				must(t, os.Remove(lock))
			}
			last := f.backup(t, dir)
			must(t, last.Unmended, f.Forget(ctx, backupspec.Keep{Last: 1}, nil, last.ID))
			f.check(t)
		})
	}
}

// nearEnd is a context whose deadline is always a moment away, and never comes.
type nearEnd struct{ context.Context }

func (nearEnd) Deadline() (time.Time, bool) { return time.Now().Add(50 * time.Millisecond), true }

func TestMend_LeavesTimeForTheBackup(t *testing.T) {
	t.Parallel()
	f := inFolder(t)
	f.backup(t, dirWith(t, noise(1, 300_000)))
	pack := filepath.Base(f.spoil(t))
	slow := f.hinder(func(ctx context.Context, _, path string) error {
		if strings.Contains(path, pack) {
			<-ctx.Done()
		}
		return context.Cause(ctx)
	})
	dir := dirWith(t, []byte("rows"))
	s, err := slow.Backup(nearEnd{t.Context()}, dir, Options{Mend: true})
	must(t, err)
	wantError(t, s.Unmended, "half of the backup's time limit")
	sameTree(t, f.restore(t, s.ID), dir)
}

func TestDamage_MarksEverySnapshotThatNeedsTheData(t *testing.T) {
	for name, find := range map[string]func(t *testing.T, f fixture, id string) error{
		"a restore": func(t *testing.T, f fixture, id string) error {
			t.Helper()
			_, err := f.Restore(t.Context(), id, t.TempDir(), nil)
			return err
		},
		"a read back": func(t *testing.T, f fixture, id string) error {
			t.Helper()
			_, err := f.ReadBack(t.Context(), id, nil)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, dir, neighbour := inFolder(t), dirWith(t, noise(1, 300_000)), noise(2, 20)
			before := f.backup(t, dirWith(t, []byte("in another pack")))
			must(t, os.WriteFile(dir+"/other", neighbour, 0o600))
			first, second, third := f.backup(t, dir), f.backup(t, dir), f.backup(t, dir)
			beside := f.backup(t, dirWith(t, neighbour))
			must(t, f.Record(t.Context(), first.ID, nil))
			f.spoil(t)
			if err := find(t, f, second.ID); !errors.Is(err, ErrDamaged) {
				t.Fatalf("got %v", err)
			}
			_, byID := f.listed(t)
			for id, want := range map[string]bool{before.ID: false, first.ID: true, second.ID: true, third.ID: true, beside.ID: false} {
				if s := byID[id]; s.Damaged != want || !s.Proved.IsZero() {
					t.Errorf("got %+v, want damaged: %v", s, want)
				}
			}
		})
	}
}

func TestDamage_ThatIsFoundDuringABackupMarksItToo(t *testing.T) {
	t.Parallel()
	f, ctx, data := inFolder(t), t.Context(), noise(1, 300_000)
	old, err := f.BackupStream(ctx, "dump", bytes.NewReader(data), Options{})
	must(t, err)
	f.spoil(t)
	var once sync.Once
	busy := f.hinder(func(_ context.Context, verb, path string) error {
		if verb == "save" && strings.HasPrefix(path, snapshotsDir) {
			once.Do(func() { _, _ = f.ReadBack(ctx, old.ID, nil) })
		}
		return nil
	})
	_, err = busy.BackupStream(ctx, "dump", bytes.NewReader(data), Options{})
	ids, byID := f.listed(t)
	if !errors.Is(err, ErrDamaged) || len(ids) != 2 || !byID[ids[0]].Damaged || !byID[ids[1]].Damaged {
		t.Fatalf("got %v, %+v", err, byID)
	}
}
