package builder_test

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"skep/exec/buildspec"
	"skep/exec/rootfs"
)

// describe builds a Dockerfile, and returns all of the image's files but their times, or the error.
func (b *fixture) describe(t *testing.T, dockerfile string) string {
	t.Helper()
	var context, shown bytes.Buffer
	_ = rootfs.WriteTar(&context, func(to rootfs.Sink) error {
		err := to(&tar.Header{Name: "Dockerfile", Typeflag: tar.TypeReg, Size: int64(len(dockerfile))}, strings.NewReader(dockerfile))
		for line := range strings.SplitSeq("src/ src/a src/d/ src/d/e/ src/d/e/f src/link>d/e src/new/ src/new/g old/ old/d/ old/d/h old/a old/to>/old/d "+
			"file/ file/new bad/ bad/d/ bad/d/.wh.x hard/ hard/a hard/b=hard/a", " ") {
			h := &tar.Header{Name: line, Typeflag: tar.TypeReg, Mode: 0o2640, Size: int64(len(line))}
			if name, target, ok := strings.Cut(line, ">"); ok {
				h = &tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: target}
			} else if name, target, ok = strings.Cut(line, "="); ok {
				h = &tar.Header{Name: name, Typeflag: tar.TypeLink, Linkname: target}
			} else if strings.HasSuffix(line, "/") {
				h = &tar.Header{Name: line, Typeflag: tar.TypeDir, Mode: 0o2750}
			}
			err = errors.Join(err, to(h, strings.NewReader(line)))
		}
		return err
	})
	id, err := b.Build(t.Context(), buildspec.Build{Context: &context}, func(buildspec.Event) {})
	if err != nil {
		return strings.ReplaceAll(err.Error(), `"./`, `"`)
	}
	image, err := b.store.Rootfs(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	defer image.Release()
	root, err := rootfs.MountLayers(t.Context(), image.Lower, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	err = root.Read(t.Context(), "/", "/", nil, func(h *tar.Header, content io.Reader) (err error) {
		fmt.Fprintf(&shown, "\n%s %c %o %d:%d %s ", h.Name, h.Typeflag, h.Mode, h.Uid, h.Gid, h.Linkname)
		if content != nil {
			_, err = shown.ReadFrom(content)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return shown.String()
}

// A pattern that excludes nothing sends every file through the overlay.
func TestCopy_GivesTheSameFilesWithoutTheOverlay(t *testing.T) {
	b := newFixture(t)
	const before = "FROM scratch\nCOPY --exclude=none --chown=3:4 old /old\nCOPY --exclude=none file /file\nCOPY "
	for text, want := range map[string]string{
		"src /":                         "/d/e/f 0 2640 0:0  src/d/e/f",
		"src /old":                      "/old/d/h 0 2640 3:4",
		"src /old/to":                   "/old/d/new/g",
		"--chown=5 --chmod=700 src a/b": "/a/b/new/g 0 700 5:5",
		"--chmod=a+x src /old/d":        "/old/d/ 5 2750 3:4",
		"hard /x":                       "/x/b 1",
		"src /file":                     "cannot overwrite non-directory",
		"src /old/a":                    "not a directory",
		"bad /x":                        "/x/d/.wh.x cannot be in an image",
	} {
		direct, overlaid := b.describe(t, before+text), b.describe(t, before+"--exclude=none "+text)
		if direct != overlaid || !strings.Contains(direct, want) {
			t.Errorf("COPY %s: want %q in %s\nand the same as %s", text, want, direct, overlaid)
		}
	}
}
