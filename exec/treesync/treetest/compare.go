package treetest

import (
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// Description has a line of text for each path of a tree, with all that a copy must preserve.
// Access times are left out, since reading changes them.
type Description map[string]string

// Describe reads a tree.
func Describe(tb testing.TB, dir string) Description {
	tb.Helper()
	d := Description{}
	first := map[uint64]string{}
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := "." + strings.TrimPrefix(path, dir)
		var st unix.Stat_t
		if err = unix.Lstat(path, &st); err != nil {
			return err
		}
		if first[st.Ino] == "" {
			first[st.Ino] = name
		}
		body, err := content(path, &st)
		d[name] = fmt.Sprintf("mode=%o owner=%d:%d mtime=%d.%09d inode-of=%q %s xattrs=%q",
			st.Mode, st.Uid, st.Gid, st.Mtim.Sec, st.Mtim.Nsec, first[st.Ino], body, xattrs(tb, path))
		return err
	})
	if err != nil {
		tb.Fatal(err)
	}
	return d
}

// Diff returns a line for each path that differs.
func (d Description) Diff(got Description) []string {
	var lines []string
	all := maps.Clone(d)
	maps.Copy(all, got)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if d[name] != got[name] {
			lines = append(lines, fmt.Sprintf("%q:\n  want %s\n  got  %s", name, d[name], got[name]))
		}
	}
	return lines
}

// Equal ends the test unless the tree got is like the tree want, large holes included.
func Equal(tb testing.TB, want, got string) {
	tb.Helper()
	d := Describe(tb, want)
	if lines := d.Diff(Describe(tb, got)); len(lines) > 0 {
		tb.Fatalf("%s differs from %s:\n%s", got, want, strings.Join(lines, "\n"))
	}
	for name := range d {
		if a, b := allocated(tb, filepath.Join(want, name)), allocated(tb, filepath.Join(got, name)); b > a+1<<20 {
			tb.Fatalf("%q takes %d bytes, and its original %d: holes were filled", name, b, a)
		}
	}
}

func allocated(tb testing.TB, path string) int64 {
	tb.Helper()
	var st unix.Stat_t
	if err := unix.Lstat(path, &st); err != nil {
		tb.Fatal(err)
	}
	return st.Blocks * 512
}

func content(path string, st *unix.Stat_t) (string, error) {
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFLNK:
		target, err := os.Readlink(path)
		return fmt.Sprintf("target=%q", target), err
	case unix.S_IFREG:
		f, err := os.Open(path)
		if err != nil {
			return "", err
		}
		defer f.Close()
		h := crc32.New(crc32.MakeTable(crc32.Castagnoli))
		n, err := io.Copy(h, f)
		return fmt.Sprintf("size=%d crc=%x", n, h.Sum(nil)), err
	}
	return fmt.Sprintf("device=%x", st.Rdev), nil
}

func xattrs(tb testing.TB, path string) []string {
	tb.Helper()
	buf := make([]byte, 1<<14)
	n, err := unix.Llistxattr(path, buf)
	if err != nil {
		tb.Fatal(path, err)
	}
	var all []string
	for _, name := range strings.FieldsFunc(string(buf[:n]), func(r rune) bool { return r == 0 }) {
		if strings.HasPrefix(name, "trusted.SGI_ACL_") {
			continue // XFS shows each ACL under a second name.
		}
		if n, err = unix.Lgetxattr(path, name, buf); err != nil {
			tb.Fatal(path, name, err)
		}
		all = append(all, name+"="+string(buf[:n]))
	}
	slices.Sort(all)
	return all
}
