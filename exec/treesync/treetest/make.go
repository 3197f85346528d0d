// Package treetest makes directory trees with every kind of file, and compares trees. It shares no code with the
// packages that it tests.
package treetest

import (
	"encoding/binary"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skep/store/needs"
)

// Bytes returns n bytes that depend only on seed and cannot be compressed.
func Bytes(seed uint64, n int) []byte {
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	data := make([]byte, n)
	_, _ = rand.NewChaCha8(key).Read(data) // It never fails.
	return data
}

// Make fills dir, which it creates, with every kind of file and of metadata. It needs root.
func Make(tb testing.TB, dir string) {
	tb.Helper()
	needs.Root(tb)
	m := maker{tb, dir}
	m.files()
	m.specials()
	m.metadata()
	m.times()
}

type maker struct {
	tb  testing.TB
	dir string
}

func (m maker) at(name string) string { return filepath.Join(m.dir, name) }

func (m maker) must(err error) {
	m.tb.Helper()
	if err != nil {
		m.tb.Fatal(err)
	}
}

func (m maker) files() {
	for _, name := range []string{"a/b/c", "a.d", "empty-dir", "sticky", "acl-dir"} {
		m.must(os.MkdirAll(m.at(name), 0o755))
	}
	small := []string{"plain", "a/b/c/deep", "a.d/x", "a-", "setuid", "capable", "acl", "acl-dir/older", "closed", "latin1-\xe9\xff", "new\nline", strings.Repeat("n", 255)}
	for i, name := range small {
		m.must(os.WriteFile(m.at(name), Bytes(uint64(i), 100+i*700), 0o644))
	}
	m.must(os.WriteFile(m.at("empty"), nil, 0o600))
	m.must(os.WriteFile(m.at("large"), Bytes(99, 600<<10+17), 0o640))
	sparse, err := os.Create(m.at("sparse"))
	m.must(err)
	_, err = sparse.WriteAt(Bytes(98, 8192), 1<<20)
	m.must(err)
	m.must(sparse.Truncate(3 << 20))
	m.must(sparse.Close())
}

func (m maker) specials() {
	m.must(os.Symlink("plain", m.at("symlink")))
	m.must(os.Symlink("/nowhere/\xfe", m.at("dangling")))
	m.must(os.Symlink("../..", m.at("a/up")))
	m.must(os.Link(m.at("plain"), m.at("a/b/hardlink")))
	m.must(os.Link(m.at("plain"), m.at("z-hardlink")))
	m.must(unix.Mknod(m.at("fifo"), unix.S_IFIFO|0o620, 0))
	m.must(unix.Mknod(m.at("socket"), unix.S_IFSOCK|0o755, 0))
	// Major number 240 is for local use, so no driver answers.
	m.must(unix.Mknod(m.at("char"), unix.S_IFCHR|0o600, int(unix.Mkdev(240, 3))))
	m.must(unix.Mknod(m.at("block"), unix.S_IFBLK|0o600, int(unix.Mkdev(240, 300))))
}

func (m maker) metadata() {
	for i, name := range []string{".", "a/b", "plain", "setuid", "symlink", "fifo"} {
		m.must(os.Lchown(m.at(name), 1000+i, 70000+i))
	}
	for name, mode := range map[string]uint32{".": 0o750, "setuid": 0o6755, "sticky": 0o1777, "a/b": 0o2750, "closed": 0} {
		m.must(unix.Chmod(m.at(name), mode))
	}
	const (
		// The owner rwx, user 1234 r-x, the group r--, the mask r-x, others nothing.
		acl = "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" + "\x02\x00\x05\x00\xd2\x04\x00\x00" +
			"\x04\x00\x04\x00\xff\xff\xff\xff" + "\x10\x00\x05\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"
		netBindService = "\x01\x00\x00\x02" + "\x00\x04\x00\x00\x00\x00\x00\x00" + "\x00\x00\x00\x00\x00\x00\x00\x00"
	)
	for _, x := range [][3]string{
		{".", "user.root", "r"},
		{"plain", "user.binary", "\x00\xff"},
		{"plain", "user.empty", ""},
		{"symlink", "trusted.link", "l"},
		{"capable", "security.capability", netBindService},
		{"acl", "system.posix_acl_access", acl},
		{"acl-dir", "system.posix_acl_default", acl},
	} {
		m.must(unix.Lsetxattr(m.at(x[0]), x[1], []byte(x[2]), 0))
	}
}

func (m maker) times() {
	for i, name := range []string{"plain", "large", "symlink", "fifo", "a/b", "a", "."} {
		t := unix.Timespec{Sec: 1_500_000_000 + int64(i), Nsec: 123_456_789}
		m.must(unix.UtimesNanoAt(unix.AT_FDCWD, m.at(name), []unix.Timespec{t, t}, unix.AT_SYMLINK_NOFOLLOW))
	}
}
