package restic

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/restic/backend"
	"skep/exec/restic/repofile"
	"skep/exec/restic/restictest"
	"skep/store/backupspec"
	"skep/store/needs"
)

var errCut = errors.New("cut off")

// cutBackend carries out some writes. It reports the last as failed, and then fails all.
type cutBackend struct {
	backend.Backend
	left atomic.Int32
}

func (b *cutBackend) write(do func() error) error {
	left := b.left.Add(-1)
	if left < 0 {
		return errCut
	}
	if err := do(); err != nil || left > 0 {
		return err
	}
	return errCut
}

func (b *cutBackend) Save(ctx context.Context, path string, data []byte) error {
	return b.write(func() error { return b.Backend.Save(ctx, path, data) })
}

func (b *cutBackend) Remove(ctx context.Context, path string) error {
	return b.write(func() error { return b.Backend.Remove(ctx, path) })
}

func TestRepository_IsValidAfterAFailureAtEachWrite(t *testing.T) {
	t.Parallel()
	base := inFolder(t)
	base.backup(t, dirWith(t, []byte("old")))
	dir := dirWith(t, []byte("new"))
	keep := backupspec.Keep{Last: 1}
	for writes, finished := int32(1), false; !finished; writes++ {
		target := base.target
		target.Path = t.TempDir()
		must(t, os.CopyFS(target.Path, os.DirFS(base.target.Path)))
		store, err := backend.Open(t.Context(), target, repoName)
		must(t, err)
		cut := &cutBackend{Backend: store}
		cut.left.Store(writes)
		f := fixture{&Repository{cut, base.codec}, target}
		s, err := f.Backup(t.Context(), dir, Options{})
		if err == nil {
			err = f.Forget(t.Context(), keep, nil, s.ID)
		}
		if finished = err == nil; !finished && !errors.Is(err, errCut) {
			t.Fatalf("after %d writes: %v", writes, err)
		}
		t.Run(fmt.Sprint(writes), func(t *testing.T) {
			t.Parallel()
			defer store.Close()
			f.check(t)
			for _, lock := range f.files(t, "locks/*") {
				must(t, os.Remove(lock))
			}
			f.store = store
			must(t, f.Forget(t.Context(), keep, nil, f.backup(t, dir).ID))
			sameTree(t, f.restore(t, ""), dir)
			if packs := f.files(t, "data/*/*"); len(packs) != 2 {
				t.Errorf("left the packs %v", packs)
			}
		})
	}
}

func TestOpen_SaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	f := inFolder(t)
	wrong := f.target
	wrong.Password = "another"
	if _, err := OpenOrInit(t.Context(), wrong, repoName); !errors.Is(err, ErrWrongPassword) {
		t.Error(err)
	}
	if _, err := Open(t.Context(), f.target, "other"); !errors.Is(err, ErrNoRepository) {
		t.Error(err)
	}
	_, err := OpenOrInit(t.Context(), f.target, "volumes/../../x")
	wantError(t, err, "not a valid repository name")
	wrong.Path += "/unmounted"
	_, err = OpenOrInit(t.Context(), wrong, repoName)
	wantError(t, err, "does not exist on this node")

	must(t, os.Remove(f.files(t, "config")[0])) // as if the creation had been interrupted
	f = open(t, restictest.Folder(f.target.Path))
	f.backup(t, t.TempDir())
	if keys := f.files(t, "keys/*"); len(keys) != 1 {
		t.Errorf("got the keys %v", keys)
	}
	must(t, os.Remove(f.files(t, "config")[0]))
	if _, err = OpenOrInit(t.Context(), f.target, repoName); !errors.Is(err, ErrDamaged) {
		t.Error(err)
	}
}

func TestBackupStream_LeavesNothingOfAStreamThatFails(t *testing.T) {
	t.Parallel()
	f := inFolder(t)
	for _, cause := range []error{io.ErrUnexpectedEOF, fmt.Errorf("exec: %w", io.EOF)} {
		_, err := f.BackupStream(t.Context(), "dump", io.MultiReader(bytes.NewReader(noise(1, 1<<20)), iotest.ErrReader(cause)), Options{})
		if left := f.files(t, "[sl]*/*"); !errors.Is(err, cause) || len(left) > 0 {
			t.Errorf("got %v, and the files %v", err, left)
		}
	}
}

func TestDamage_StopsRemovalsUntilTheNextBackupMendsIt(t *testing.T) {
	flip := func(path string) error {
		data, err := os.ReadFile(path)
		data[20] ^= 1
		return errors.Join(err, os.WriteFile(path, data, 0o600))
	}
	for name, c := range map[string]struct {
		files string
		harm  func(string) error
	}{
		"changed packs":   {"data/*/*", flip},
		"missing packs":   {"data/*/*", os.Remove},
		"short packs":     {"data/*/*", func(path string) error { return os.Truncate(path, 10) }},
		"a changed index": {"index/*", flip},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := inFolder(t)
			dir := dirWith(t, []byte("rows"))
			f.backup(t, dir)
			s := f.backup(t, dir)
			for _, path := range f.files(t, c.files) {
				must(t, c.harm(path))
			}
			_, restoreErr := f.Restore(t.Context(), s.ID, t.TempDir(), nil)
			for _, err := range []error{restoreErr, f.CheckPack(t.Context()), f.Forget(t.Context(), backupspec.Keep{Last: 1}, nil, s.ID)} {
				if !errors.Is(err, ErrDamaged) {
					t.Errorf("got %v", err)
				}
			}
			if left := f.files(t, "snapshots/*"); len(left) != 2 {
				t.Errorf("left %v", left)
			}
			mended := f.backup(t, dir)
			sameTree(t, f.restore(t, mended.ID), dir)
			sameTree(t, f.restore(t, s.ID), dir) // The same data completes it.
			f.check(t)
			must(t, f.CheckPack(t.Context()), f.Forget(t.Context(), backupspec.Keep{Last: 1}, nil, mended.ID))
		})
	}
}

func TestFullDisk_IsNamedOnEitherSide(t *testing.T) {
	needs.Root(t)
	small := t.TempDir()
	if err := unix.Mount("tmpfs", small, "tmpfs", 0, "size=1m"); err != nil {
		needs.Missing(t, "cannot mount a tmpfs: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(small, unix.MNT_DETACH) })
	dir := dirWith(t, noise(1, 2<<20))
	for _, text := range []string{restictest.Folder(small), restictest.SFTP(t, small)} {
		_, err := open(t, text).Backup(t.Context(), dir, Options{})
		wantError(t, err, "on the backup target: no space left")
	}
	full := open(t, restictest.Folder(small))
	kept := dirWith(t, []byte("rows"))
	full.backup(t, kept)

	f := inFolder(t)
	must(t, os.Mkdir(small+"/out", 0o700))
	_, err := f.Restore(t.Context(), f.backup(t, dir).ID, small+"/out", nil)
	wantError(t, err, "no space left")
	sameTree(t, full.restore(t, ""), kept) // There is no room for a lock.
}

func TestRestore_WritesNothingOutside(t *testing.T) {
	t.Parallel()
	f := inFolder(t)
	outside := t.TempDir()
	link := &repofile.Node{Name: "x", Type: repofile.Symlink, LinkTarget: outside, UID: uint32(os.Getuid()), GID: uint32(os.Getgid())}
	before := listing(t, outside)
	for _, nodes := range [][]*repofile.Node{
		{{Name: "../escaped", Type: repofile.File}},
		{{Name: "..", Type: repofile.Dir}},
		{link, {Name: "x/file", Type: repofile.File}},
		{link, {Name: "x", Type: repofile.Dir}},
		{link, {Name: "x", Type: repofile.File}},
	} {
		f = inFolder(t) // after a restore has met such a tree, a backup refuses to store another
		s, err := f.save(t.Context(), topName, nil, Options{}, func(ctx context.Context, a *archiver, _ *repofile.Node) (*repofile.Node, error) {
			empty, err := a.saveTreeOf(ctx, func(func(string) bool) {}, repofile.ID{}, nil)
			tree := f.codec.NewTreeWriter()
			for _, node := range nodes {
				node.Subtree = empty
				err = errors.Join(err, tree.Add(node))
			}
			blob, data, _ := tree.Finish()
			return &repofile.Node{Type: repofile.Dir, Subtree: blob.ID}, errors.Join(err, a.saveBlob(ctx, blob, data))
		})
		must(t, err, os.RemoveAll(outside+"-in"), os.Mkdir(outside+"-in", 0o700))
		if _, err = f.Restore(t.Context(), s.ID, outside+"-in", nil); err == nil || !slices.Equal(listing(t, outside), before) {
			t.Errorf("%s: got %v", nodes[len(nodes)-1].Name, err)
		}
	}
	_, err := f.Restore(t.Context(), "", dirWith(t, nil), nil)
	wantError(t, err, "is not empty")
}

func TestLocks_AreHonouredBothWays(t *testing.T) {
	t.Parallel()
	f := inFolder(t)
	dir := t.TempDir()
	f.backup(t, dir)
	must(t, f.locked(t.Context(), true, func(context.Context) error {
		if out, err := restictest.Command(t, f.target, repoName, "backup", dir).CombinedOutput(); err == nil || !strings.Contains(string(out), "already locked") {
			t.Errorf("restic says %s", out)
		}
		return nil
	}))
	ended := exec.Command("true")
	must(t, ended.Run())
	for name, c := range map[string]struct {
		lock           repofile.Lock
		backup, forget error
	}{
		"shared":            {repofile.Lock{Time: time.Now()}, nil, ErrLocked},
		"exclusive":         {repofile.Lock{Time: time.Now(), Exclusive: true, PID: ended.Process.Pid}, ErrLocked, ErrLocked},
		"old":               {repofile.Lock{Time: time.Now().Add(-time.Hour), Exclusive: true}, nil, nil},
		"of a dead process": {repofile.Lock{Time: time.Now(), Exclusive: true, PID: ended.Process.Pid, Space: pidSpace()}, nil, nil},
	} {
		s := f.backup(t, dir)
		lock, err := f.saveDocument(t.Context(), locksDir, c.lock)
		must(t, err)
		forgetErr := f.Forget(t.Context(), backupspec.Keep{Last: 1}, nil, s.ID)
		if _, err = f.Backup(t.Context(), dir, Options{}); !errors.Is(err, c.backup) || !errors.Is(forgetErr, c.forget) {
			t.Errorf("%s: got %v and %v", name, err, forgetErr)
		}
		must(t, f.store.Remove(t.Context(), lock.Path))
	}
}
