package restic

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"skep/exec/restic/backend"
	"skep/exec/restic/repofile"
	"skep/exec/restic/restictest"
)

// metered fails the reads of data after a number of bytes.
type metered struct {
	backend.Backend
	read  atomic.Int64
	limit int64
}

func (m *metered) Load(ctx context.Context, path string, offset, length int64) ([]byte, error) {
	if strings.HasPrefix(path, dataDir) && m.read.Add(length) > m.limit {
		return nil, errCut
	}
	return m.Backend.Load(ctx, path, offset, length)
}

func TestResume_DownloadsOnlyWhatIsMissingOrWrong(t *testing.T) {
	t.Parallel()
	const size = 64 << 20
	f, dir, out := inFolder(t), t.TempDir(), t.TempDir()
	must(t, os.Mkdir(dir+"/a", 0o750), os.WriteFile(dir+"/a/small", []byte("rows"), 0o640), os.Link(dir+"/a/small", dir+"/a/twin"),
		os.Symlink("small", dir+"/a/link"), os.WriteFile(dir+"/large", noise(1, size), 0o600))
	s := f.backup(t, dir)
	store := f.store
	f.store = &metered{Backend: store, limit: size - 1<<20}
	if _, err := f.Restore(t.Context(), s.ID, out, nil); !errors.Is(err, errCut) {
		t.Fatal(err)
	}
	must(t, os.WriteFile(out+"/a/small", []byte("lost in a power failure"), 0o640))

	f.store = &metered{Backend: store, limit: size * 3 / 4}
	var done int64
	_, err := f.Resume(t.Context(), s.ID, out, func(d, _ int64) { done = d })
	must(t, err)
	sameTree(t, out, dir)
	if done != s.Size {
		t.Errorf("the progress ended at %d of %d", done, s.Size)
	}
}

func TestLeastRoom_CountsNeitherHolesNorFurtherLinks(t *testing.T) {
	t.Parallel()
	f, dir := inFolder(t), t.TempDir()
	must(t, os.WriteFile(dir+"/table", noise(1, 1<<20), 0o600), os.Truncate(dir+"/table", 64<<20), os.Link(dir+"/table", dir+"/twin"))
	least, err := f.LeastRoom(t.Context(), f.backup(t, dir).ID)
	if err != nil || least < 1000<<10 || least > 1040<<10 {
		t.Errorf("got %d, %v for a megabyte of data", least, err)
	}
}

func TestRestore_GetsPastALockAndWritesNoneToAReadOnlyTarget(t *testing.T) {
	t.Parallel()
	f, dir := inFolder(t), dirWith(t, []byte("rows"))
	f.backup(t, dir)
	must(t, os.RemoveAll(filepath.Join(f.target.Address(repoName), locksDir)))
	target := f.target
	target.ReadOnly = true
	r, err := Open(t.Context(), target, repoName)
	must(t, err)
	defer r.Close()
	sameTree(t, fixture{r, target}.restore(t, ""), dir)
	if _, err = r.Backup(t.Context(), dir, Options{}); !errors.Is(err, backend.ErrReadOnly) || len(f.files(t, locksDir)) > 0 {
		t.Errorf("got %v, and %v", err, f.files(t, locksDir))
	}

	_, err = f.saveDocument(t.Context(), locksDir, repofile.Lock{Time: time.Now(), Exclusive: true, Hostname: "a lost machine"})
	must(t, err)
	sameTree(t, f.restore(t, ""), dir)
}

// cutEvery forwards connections to a server, and ends each one after some bytes in either direction.
func cutEvery(t *testing.T, server string, bytes int64, connections *atomic.Int32) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	pass := func(to, from net.Conn) {
		_, _ = io.CopyN(to, from, bytes)
		_ = errors.Join(to.Close(), from.Close())
	}
	go func() {
		for {
			near, closed := l.Accept()
			if closed != nil {
				return
			}
			if far, failed := net.Dial("tcp", server); failed == nil {
				connections.Add(1)
				go pass(near, far)
				go pass(far, near)
			}
		}
	}()
	return l.Addr().String()
}

func TestSFTP_ConnectsAgainInABackupAndInARestore(t *testing.T) {
	t.Parallel()
	text := restictest.SFTP(t, t.TempDir())
	server := restictest.Parse(t, text).Host
	var connections atomic.Int32
	f := open(t, strings.Replace(text, server, cutEvery(t, server, 36<<20, &connections), 1))
	dir := dirWith(t, noise(1, 48<<20))
	f.backup(t, dir)
	afterBackup := connections.Load()
	sameTree(t, f.restore(t, ""), dir)
	if afterBackup < 2 || connections.Load() == afterBackup {
		t.Errorf("there were %d connections after the backup, and %d in all", afterBackup, connections.Load())
	}
}

func TestBackup_ReportsItsBytesAndThoseOfTheLastOne(t *testing.T) {
	t.Parallel()
	f, dir := inFolder(t), dirWith(t, noise(1, 1<<20))
	for _, want := range []int64{0, 1 << 20} {
		var done, estimate int64
		_, err := f.Backup(t.Context(), dir, Options{Progress: func(d, e int64) { done, estimate = d, e }})
		if err != nil || done != 1<<20 || estimate != want {
			t.Errorf("got %d of %d, %v", done, estimate, err)
		}
	}
}

// A node cancels a restore when its disk is nearly full. A blob that repeats counts once in a batch, so the rest of a
// batch can be gigabytes.
func TestRestore_WritesNoFurtherBlobOnceItIsCancelled(t *testing.T) {
	t.Parallel()
	f, dir := inFolder(t), t.TempDir()
	must(t, os.WriteFile(dir+"/same", []byte(strings.Repeat("x", 40<<20)), 0o600))
	s := f.backup(t, dir)
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	blobs := 0
	_, err := f.Restore(ctx, s.ID, t.TempDir(), func(done, _ int64) {
		if done > 0 {
			blobs++
			cancel(errCut)
		}
	})
	if !errors.Is(err, errCut) || blobs != 1 {
		t.Fatalf("wrote %d blobs, and returned %v", blobs, err)
	}
}
