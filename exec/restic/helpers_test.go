package restic

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"skep/exec/restic/restictest"
	"skep/store/backupspec"
	"skep/store/needs"
)

const repoName = "volumes/pg"

func must(tb testing.TB, errs ...error) {
	tb.Helper()
	for _, err := range errs {
		if err != nil {
			tb.Fatal(err)
		}
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func noise(seed byte, size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data)
	return data
}

type fixture struct {
	*Repository
	target backupspec.Target
}

func open(tb testing.TB, text string) fixture {
	tb.Helper()
	needs.Slow(tb) // deriving a repository's key is slow by design
	target := restictest.Parse(tb, text)
	r, err := OpenOrInit(tb.Context(), target, repoName)
	must(tb, err)
	tb.Cleanup(func() { _ = r.Close() })
	return fixture{r, target}
}

func inFolder(tb testing.TB) fixture {
	tb.Helper()
	return open(tb, restictest.Folder(tb.TempDir()))
}

func (f fixture) restic(t *testing.T, args ...string) string {
	t.Helper()
	return restictest.Run(t, restictest.Command(t, f.target, repoName, args...))
}

func (f fixture) check(t *testing.T) {
	t.Helper()
	f.restic(t, "check", "--read-data", "--no-lock", "--no-cache")
}

func (f fixture) backup(t *testing.T, dir string) Snapshot {
	t.Helper()
	s, err := f.Backup(t.Context(), dir, Options{})
	must(t, err)
	return s
}

func (f fixture) restore(t *testing.T, id string) string {
	t.Helper()
	dir := t.TempDir()
	var done, total int64
	s, err := f.Restore(t.Context(), id, dir, func(d, of int64) { done, total = d, of })
	must(t, err)
	if done != s.Size || total != s.Size {
		t.Errorf("the progress ended at %d of %d, want %d", done, total, s.Size)
	}
	return dir
}

func (f fixture) files(t *testing.T, pattern string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(f.target.Address(repoName), pattern))
	must(t, err)
	return paths
}

func dirWith(t *testing.T, data []byte) string {
	t.Helper()
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/file", data, 0o600))
	return dir
}

func acl() (value []byte) {
	value = binary.LittleEndian.AppendUint32(value, 2)
	for _, tag := range []uint32{0x01, 0x02, 0x04, 0x10, 0x20} { // owner, a user, group, mask, others
		value = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(value, tag|5<<16), 1234)
	}
	return value
}

// everyKind makes a tree with all that restic 0.14 can restore.
func everyKind(t *testing.T) string {
	t.Helper()
	needs.Root(t)
	d := t.TempDir() + "/"
	must(t,
		os.MkdirAll(d+"a/b/empty", 0o750),
		os.WriteFile(d+"a/large", noise(1, 10<<20), 0o600),
		os.WriteFile(d+"a/text", []byte(strings.Repeat("text ", 1000)), 0o644),
		os.WriteFile(d+"none", nil, 0),
		os.WriteFile(d+"\xff\"\\\n<ü", []byte("name"), 0o644),
		os.WriteFile(d+"setuid", []byte("x"), 0o755),
		os.Chown(d+"setuid", 70, 71),
		unix.Chmod(d+"setuid", 0o6755),
		os.WriteFile(d+"sparse", []byte("start"), 0o644),
		os.Truncate(d+"sparse", 9<<20),
		os.Link(d+"a/text", d+"hard"),
		os.Symlink("../nowhere", d+"a/link"),
		os.Lchown(d+"a/link", 5, 6),
		unix.Mkfifo(d+"fifo", 0o640),
		unix.Mknod(d+"char", unix.S_IFCHR|0o600, int(unix.Mkdev(240, 3))),
		unix.Mknod(d+"block", unix.S_IFBLK|0o600, int(unix.Mkdev(240, 300))),
		unix.Setxattr(d+"a/text", "user.note", []byte{0, 255}, 0),
		unix.Setxattr(d+"a/large", "system.posix_acl_access", acl(), 0),
		unix.Setxattr(d+"a", "system.posix_acl_default", acl(), 0),
		unix.Chmod(d+"a/b", 0o1777),
		os.Chown(d, 999, 998),
		os.Chmod(d, 0o710),
	)
	return d
}

// listing describes all that a backup must keep.
func listing(t *testing.T, dir string) (lines []string) {
	t.Helper()
	must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		must(t, err)
		st := info.Sys().(*syscall.Stat_t)
		name, _ := filepath.Rel(dir, path)
		link, _ := os.Readlink(path)
		line := fmt.Sprintf("%q %o %d:%d %v links=%d dev=%d %q", name, st.Mode, st.Uid, st.Gid, st.Mtim, st.Nlink, st.Rdev, link)
		if info.Mode().IsRegular() {
			data, err := os.ReadFile(path)
			must(t, err)
			line += fmt.Sprintf(" %x", sha256.Sum256(data))
		}
		buf := make([]byte, 1024)
		n, _ := unix.Llistxattr(path, buf)
		for _, key := range slices.Sorted(strings.SplitSeq(string(buf[:max(n, 0)]), "\x00")) {
			n, _ = unix.Lgetxattr(path, key, buf)
			line += fmt.Sprintf(" %q=%x", key, buf[:max(n, 0)])
		}
		lines = append(lines, line)
		return nil
	}))
	return lines
}

func sameTree(t *testing.T, got, want string) {
	t.Helper()
	if g, w := listing(t, got), listing(t, want); !slices.Equal(g, w) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(g, "\n"), strings.Join(w, "\n"))
	}
}
