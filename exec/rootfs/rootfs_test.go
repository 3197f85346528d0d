package rootfs_test

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"skep/exec/rootfs"
	"skep/store/needs"
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func newRoot(t *testing.T, entries ...tar.Header) (string, *rootfs.Root) {
	t.Helper()
	needs.Root(t)
	dir := t.TempDir()
	root, err := rootfs.Open(dir)
	check(t, err)
	t.Cleanup(func() { root.Close() })
	check(t, write(root, rootfs.WriteOptions{}, entries...))
	return dir, root
}

func write(root *rootfs.Root, o rootfs.WriteOptions, entries ...tar.Header) error {
	return root.Write("/", o, func(to rootfs.Sink) error {
		for _, h := range entries {
			if err := to(&h, strings.NewReader("text")); err != nil {
				return err
			}
		}
		return nil
	})
}

func file(name string) tar.Header {
	return tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o644, Size: 4}
}

func link(name, to string) tar.Header {
	return tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: to}
}

func TestRead_ReturnsWhatWasWritten(t *testing.T) {
	netRaw := map[string]string{"SCHILY.xattr.security.capability": "\x01\x00\x00\x02\x00\x20" + strings.Repeat("\x00", 14)}
	at := time.Unix(1e9, 0)
	want := []tar.Header{
		{Name: "d/", Typeflag: tar.TypeDir, Mode: 0o1770, Uid: 1, Gid: 2, ModTime: at},
		{Name: "d/a", Typeflag: tar.TypeReg, Mode: 0o4755, Uid: 3, Size: 4, ModTime: at, PAXRecords: netRaw},
		{Name: "d/b", Typeflag: tar.TypeLink, Linkname: "d/a", Mode: 0o4755, Uid: 3, ModTime: at, PAXRecords: netRaw},
		{Name: "d/c", Typeflag: tar.TypeSymlink, Linkname: "/nowhere", Mode: 0o777, Gid: 4, ModTime: at},
		{Name: "d/p", Typeflag: tar.TypeFifo, Mode: 0o600, ModTime: at},
	}
	_, root := newRoot(t, want...)
	var got []tar.Header
	check(t, root.Read(t.Context(), "/d", "d", nil, func(h *tar.Header, _ io.Reader) error {
		got = append(got, *h)
		return nil
	}))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestWrite_StaysInTheRoot(t *testing.T) {
	outside, _ := newRoot(t, file("old"))
	dir, root := newRoot(t,
		link("absolute", outside), file("absolute/a"),
		link("relative", strings.Repeat("../", 20)+outside), file("relative/b"),
		link("last", outside+"/c"), file("last"))
	for _, name := range []string{outside + "/a", outside + "/b", "last"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}
	for want, h := range map[string]tar.Header{
		"is outside":                 file("../x"),
		"no such file":               {Name: "hard", Typeflag: tar.TypeLink, Linkname: "absolute/old"},
		"not devices":                {Name: "null", Typeflag: tar.TypeChar, Devmajor: 1, Devminor: 3},
		"cannot overwrite directory": file(outside),
		"ends after 4 of its 5":      {Name: "short", Typeflag: tar.TypeReg, Size: 5},
	} {
		if err := write(root, rootfs.WriteOptions{KeepKinds: true}, h); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", h.Name, err, want)
		}
	}
	if left, _ := os.ReadDir(outside); len(left) != 1 {
		t.Errorf("outside of the root: %v", left)
	}
}

func TestWrite_RemovesNoMount(t *testing.T) {
	volume, _ := newRoot(t, file("data"))
	dir, _ := newRoot(t, file("above/point/hidden"))
	root, err := rootfs.Mount(t.Context(), dir, func() error { return unix.Mount(volume, dir+"/above/point", "", unix.MS_BIND, "") })
	check(t, err)
	defer root.Close()
	if err = write(root, rootfs.WriteOptions{}, file("above")); !errors.Is(err, unix.EBUSY) {
		t.Errorf("got %v", err)
	}
	_, lost := root.Stat("above/point/data")
	_, leaked := os.Stat(dir + "/above/point/hidden")
	check(t, lost, leaked)
}

// Some kernels have redirect_dir and metacopy on by default.
func TestWriteLayer_HasAllThatChanged(t *testing.T) {
	lower, _ := newRoot(t, file("anew/old"), file("etc/passwd"), file("from/f"), file("gone"), file("mode"), file("same"))
	o := rootfs.Overlay{Lower: []string{lower}, Upper: t.TempDir(), Empty: t.TempDir(), MountPoints: []string{"/etc/hosts", "/run/secrets"}}
	options := "redirect_dir=on,metacopy=on,lowerdir=" + lower + ",upperdir=" + o.Upper + ",workdir=" + t.TempDir()
	var err error
	o.Merged, err = rootfs.Mount(t.Context(), o.Empty, func() error {
		if err := errors.Join(unix.Mount("overlay", o.Empty, "overlay", 0, options), unix.Chdir(o.Empty)); err != nil {
			return err
		}
		return errors.Join(os.RemoveAll("anew"), os.MkdirAll("anew/new", 0o755), os.Rename("from", "to"), os.Remove("gone"),
			os.Chmod("mode", 0o600), os.WriteFile("etc/hosts", nil, 0o644), os.MkdirAll("run/secrets", 0o755))
	})
	check(t, err)
	defer o.Merged.Close()
	var layer, got bytes.Buffer
	check(t, o.WriteLayer(t.Context(), &layer), rootfs.ReadTar(t.Context(), &layer, func(h *tar.Header, content io.Reader) error {
		text, err := io.ReadAll(content)
		fmt.Fprintf(&got, "%s:%s ", h.Name, text)
		return err
	}))
	if want := "anew/: anew/new/: anew/.wh.old: .wh.from: .wh.gone: mode:text to/: to/f:text "; got.String() != want {
		t.Errorf("got  %s\nwant %s", &got, want)
	}
}
