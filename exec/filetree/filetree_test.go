package filetree_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/exec/filetree"
)

func pack(tb testing.TB, entries ...tar.Header) []byte {
	tb.Helper()
	var b bytes.Buffer
	packed := gzip.NewWriter(&b)
	w := tar.NewWriter(packed)
	for _, h := range entries {
		h.Uid, h.Gid = os.Getuid(), os.Getgid()
		if err := w.WriteHeader(&h); err != nil {
			tb.Fatal(err)
		}
		_, _ = w.Write([]byte("content")[:min(h.Size, 7)])
	}
	_, _ = w.Close(), packed.Close() // an entry may be shorter than it claims
	return b.Bytes()
}

func topDir() tar.Header { return tar.Header{Name: "files", Typeflag: tar.TypeDir, Mode: 0o750} }

func file(name string) tar.Header {
	return tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o4755, Size: 7}
}

func link(name, to string) tar.Header {
	return tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: to}
}

func TestUnpack_KeepsModesAndLinksButNotSetuid(t *testing.T) {
	to, used := t.TempDir(), filetree.Usage{}
	if err := filetree.Unpack(to, pack(t, topDir(), file("files/run"), link("files/link", "run")), &used); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(filepath.Join(to, "files/link"))
	top, _ := os.Stat(filepath.Join(to, "files"))
	run, _ := os.Stat(filepath.Join(to, "files/run"))
	if string(text) != "content" || top.Mode().Perm() != 0o750 || run.Mode() != 0o755 || used != (filetree.Usage{Size: 7, Entries: 3}) {
		t.Errorf("got %q, the modes %v and %v, and %+v", text, top.Mode(), run.Mode(), used)
	}
}

func TestUnpack_WritesNothingOutsideOrBeyondTheLimit(t *testing.T) {
	outside := t.TempDir()
	for want, entries := range map[string][]tar.Header{
		"EOF":                              nil,
		"not with a file":                  {link("files", outside)},
		"begins with":                      {file("other")},
		"not below":                        {topDir(), file("files/../other")},
		"escapes":                          {topDir(), link("files/out", outside), file("files/out/f")},
		"exists":                           {topDir(), link("files/f", outside+"/f"), file("files/f")},
		"not a regular file, directory or": {topDir(), {Name: "files/disk", Typeflag: tar.TypeBlock}},
		"limited to":                       {{Name: "files", Typeflag: tar.TypeReg, Size: filetree.MaxSize + 1}},
	} {
		if err := filetree.Unpack(t.TempDir(), pack(t, entries...), &filetree.Usage{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if list, _ := os.ReadDir(outside); len(list) > 0 {
		t.Errorf("%s was written outside", list[0].Name())
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add(pack(f, topDir(), link("files/up", ".."), file("files/up/files/f")))
	f.Fuzz(func(t *testing.T, packed []byte) {
		to := t.TempDir()
		if filetree.Unpack(to, packed, &filetree.Usage{}) != nil {
			return
		}
		if top, err := os.Lstat(filepath.Join(to, filetree.Top)); err != nil || !top.IsDir() && !top.Mode().IsRegular() {
			t.Errorf("what would be mounted is %v, %v", top, err)
		}
	})
}
