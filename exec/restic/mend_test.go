package restic

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/store/backupspec"
)

// spoil changes a byte near the start of the largest pack, and returns its path.
func (f fixture) spoil(t *testing.T) string {
	t.Helper()
	var largest []byte
	var at string
	for _, path := range f.files(t, "data/*/*") {
		data, err := os.ReadFile(path)
		if must(t, err); len(data) > len(largest) {
			largest, at = data, path
		}
	}
	largest[100] ^= 1
	must(t, os.WriteFile(at, largest, 0o600))
	return at
}

func (f fixture) listed(t *testing.T) (ids []string, byID map[string]Snapshot) {
	t.Helper()
	all, err := f.Snapshots(t.Context())
	must(t, err)
	byID = map[string]Snapshot{}
	for _, s := range all {
		ids = append(ids, s.ID)
		byID[s.ID] = s
	}
	return ids, byID
}

func (f fixture) wantLeft(t *testing.T, want ...Snapshot) {
	t.Helper()
	ids, _ := f.listed(t)
	if !slices.EqualFunc(ids, want, func(id string, s Snapshot) bool { return id == s.ID }) {
		t.Fatalf("left %.8s, want %d: %+v", ids, len(want), want)
	}
}

func TestMend_KeepsWhatIsLeftOfASnapshotWhoseDataIsGone(t *testing.T) {
	t.Parallel()
	f, ctx, dir := inFolder(t), t.Context(), dirWith(t, noise(1, 300_000))
	must(t, os.WriteFile(dir+"/other", []byte("in the same pack"), 0o600))
	old := f.backup(t, dir)
	f.spoil(t)
	_, damage := f.Restore(ctx, old.ID, t.TempDir(), nil)
	if !errors.Is(damage, ErrDamaged) {
		t.Fatalf("got %v", damage)
	}
	must(t, os.WriteFile(dir+"/file", noise(2, 300_000), 0o600), os.Remove(dir+"/other"))
	second := f.backup(t, dir)
	sameTree(t, f.restore(t, second.ID), dir)
	if aside := f.files(t, "damaged/data/*/*"); len(aside) != 1 {
		t.Errorf("set aside: %v", aside)
	}
	// The lost blob is one of the two, and the other is salvaged.
	if _, byID := f.listed(t); !byID[old.ID].Damaged || byID[second.ID].Damaged {
		t.Fatalf("got %+v", byID)
	}
	third := f.backup(t, dir)
	must(t, f.Forget(ctx, backupspec.Keep{Last: 1}, nil, third.ID, old.ID))
	f.wantLeft(t, old, third)
	must(t, f.Forget(ctx, backupspec.Keep{Last: 1}, nil, third.ID))
	f.wantLeft(t, third)
	f.check(t)
	if left := f.files(t, "notes/*"); len(left) > 0 {
		t.Errorf("left the notes %v", left)
	}
}

func TestMend_FindsLostIndexesAndSetsDamagedSnapshotsAside(t *testing.T) {
	t.Parallel()
	f, ctx := inFolder(t), t.Context()
	f.backup(t, dirWith(t, []byte("lost")))
	lost := f.files(t, "snapshots/*")[0]
	dir := dirWith(t, []byte("only in this snapshot"))
	old := f.backup(t, dir)
	must(t, os.WriteFile(lost, []byte("garbage"), 0o600))
	for _, path := range f.files(t, "index/*") {
		must(t, os.Remove(path))
	}
	if err := f.CheckPack(ctx); !errors.Is(err, ErrDamaged) {
		t.Fatalf("got %v", err)
	}
	f.wantLeft(t, old, f.backup(t, dirWith(t, []byte("new"))))
	sameTree(t, f.restore(t, old.ID), dir)
	f.check(t)
}

func TestForget_SparesGoodBackupsFromShrunkOnes(t *testing.T) {
	t.Parallel()
	f, ctx := inFolder(t), t.Context()
	dump := func(size int, accept bool) Snapshot {
		s, err := f.BackupStream(ctx, "dump", bytes.NewReader(noise(1, size)), Options{Accept: accept})
		must(t, err, f.Forget(ctx, backupspec.Keep{Last: 2}, nil, s.ID))
		return s
	}
	first, second := dump(10_000, false), dump(9_000, false)
	broken, again := dump(20, false), dump(20, false)
	if second.Shrunk || !broken.Shrunk || !again.Shrunk {
		t.Fatalf("got %+v, %+v, %+v", second, broken, again)
	}
	f.wantLeft(t, first, second, broken, again)
	right := dump(9_500, false)
	f.wantLeft(t, second, again, right)
	accepted, next := dump(100, true), dump(90, false)
	f.wantLeft(t, accepted, next)
}

func TestForget_KeepsTheLastProvedBackup(t *testing.T) {
	t.Parallel()
	f, ctx, dir := inFolder(t), t.Context(), dirWith(t, []byte("rows"))
	first, second, third := f.backup(t, dir), f.backup(t, dir), f.backup(t, dir)
	must(t, f.Record(ctx, first.ID, nil), f.Record(ctx, second.ID, nil), f.Record(ctx, third.ID, nil), f.Record(ctx, third.ID, errors.New("a table is broken")))
	if _, byID := f.listed(t); !byID[third.ID].Rejected || !byID[third.ID].Proved.IsZero() || byID[second.ID].Proved.IsZero() {
		t.Fatalf("got %+v", byID)
	}
	last := f.backup(t, dir)
	must(t, f.Forget(ctx, backupspec.Keep{Last: 1}, nil, last.ID))
	f.wantLeft(t, second, last)
	f.check(t)
}

func TestCompare_FindsEachDifference(t *testing.T) {
	t.Parallel()
	f, dir := inFolder(t), dirWith(t, []byte("rows"))
	saved := time.Unix(1e9, 0)
	must(t, os.Symlink("file", dir+"/link"), os.Chtimes(dir+"/file", saved, saved))
	s := f.backup(t, dir)
	for want, change := range map[string]func(dir string) error{
		"its content": func(dir string) error {
			return errors.Join(os.WriteFile(dir+"/file", []byte("cows"), 0o600), os.Chtimes(dir+"/file", saved, saved))
		},
		"size":         func(dir string) error { return os.Truncate(dir+"/file", 2) },
		"mode":         func(dir string) error { return os.Chmod(dir+"/file", 0o644) },
		"time":         func(dir string) error { return os.Chtimes(dir+"/file", saved, saved.Add(time.Hour)) },
		"no such file": func(dir string) error { return os.Remove(dir + "/link") },
		"3 entries":    func(dir string) error { return os.Mkdir(dir+"/more", 0o700) },
	} {
		restored := f.restore(t, s.ID)
		must(t, f.Compare(t.Context(), s.ID, restored), change(restored))
		wantError(t, f.Compare(t.Context(), s.ID, restored), want)
	}
}

func TestForget_KeepsAPackThatWasPutBackForADamagedSnapshot(t *testing.T) {
	f, ctx := inFolder(t), t.Context()
	old := f.backup(t, dirWith(t, noise(1, 300_000)))
	var largest string
	var data []byte
	for _, pack := range f.files(t, "data/*/*") {
		if content, _ := os.ReadFile(pack); len(content) > len(data) {
			largest, data = pack, content
		}
	}
	must(t, os.Remove(largest))
	if _, err := f.Restore(ctx, old.ID, t.TempDir(), nil); !errors.Is(err, ErrDamaged) {
		t.Fatalf("restore: %v", err)
	}
	dir := dirWith(t, noise(2, 300_000))
	f.backup(t, dir) // removes the pack from the index, and marks old as damaged
	must(t, os.WriteFile(largest, data, 0o600))
	newest := f.backup(t, dir)
	must(t, f.Forget(ctx, backupspec.Keep{Last: 1}, nil, newest.ID, old.ID))
	if _, err := os.Stat(largest); err != nil {
		t.Errorf("the pack that the kept snapshot needs is gone: %v", err)
	}
	must(t, f.Forget(ctx, backupspec.Keep{Last: 1}, nil, newest.ID))
	if _, err := os.Stat(largest); err == nil {
		t.Error("the pack has outlasted its snapshot")
	}
}

func TestBackup_IgnoresACorruptLock(t *testing.T) {
	f, dir := inFolder(t), dirWith(t, []byte("x"))
	f.backup(t, dir)
	lock := filepath.Join(filepath.Dir(f.files(t, "config")[0]), "locks", strings.Repeat("a", 64))
	must(t, os.WriteFile(lock, make([]byte, 200), 0o600)) // as after a power cut of the server
	newest := f.backup(t, dir)
	must(t, f.Forget(t.Context(), backupspec.Keep{Last: 1}, nil, newest.ID))
}
