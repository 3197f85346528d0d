package builder_test

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"skep/exec/buildspec"
	"skep/exec/filetree"
	"skep/exec/rootfs"
)

// checkout has the contents of files by their paths.
type checkout map[string]string

func checkedOut() time.Time { return time.Unix(1600000000, 0) }

// update returns the update for a node with some sections, and how many of its bytes are the tar.
func (c checkout) update(t *testing.T, present []string) (data []byte, archiveSize int) {
	t.Helper()
	all := maps.Clone(c)
	for name := range c {
		for dir := range filetree.Parents(name) {
			all[dir+"/"] = ""
		}
	}
	u, namer := buildspec.Update{Dockerfile: []byte("FROM scratch\nCOPY . /")}, buildspec.NewSections()
	var archive, section bytes.Buffer
	names := slices.Sorted(maps.Keys(all))
	for i, name := range names {
		h := &tar.Header{Name: path.Clean(name), Typeflag: tar.TypeReg, Mode: 0o755, Size: int64(len(all[name])), ModTime: checkedOut()}
		if strings.HasSuffix(name, "/") {
			h.Typeflag = tar.TypeDir
		}
		w := tar.NewWriter(&section)
		_ = w.WriteHeader(h)
		_, _ = io.WriteString(w, all[name])
		if err := w.Flush(); err != nil {
			t.Fatal(err)
		}
		if sum := sha256.Sum256([]byte(all[name])); !namer.Add(h, sum[:]) && i < len(names)-1 {
			continue
		}
		if id := namer.End(); slices.Contains(present, id) {
			u.Kept = append(u.Kept, id)
		} else {
			archive.Write(section.Bytes())
		}
		section.Reset()
	}
	data, _ = json.Marshal(u)
	return slices.Concat(data, []byte("\n"), archive.Bytes()), archive.Len()
}

// buildUpdate builds an update of a user's context, and returns the files of the image.
func (b *fixture) buildUpdate(t *testing.T, user string, data []byte) (checkout, error) {
	t.Helper()
	inputs := func(yield func(buildspec.Input, error) bool) {
		yield(buildspec.Input{Kind: buildspec.ContextUpdate, Name: "app", Data: bytes.NewReader(data)}, nil)
	}
	id, err := b.Build(t.Context(), buildspec.Build{Inputs: inputs, User: user}, func(buildspec.Event) {})
	if err != nil {
		return nil, err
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
	got := checkout{}
	return got, root.Read(t.Context(), "/", ".", nil, func(h *tar.Header, content io.Reader) (err error) {
		name := path.Clean(h.Name)
		if name != "." && !h.ModTime.Equal(checkedOut()) {
			t.Errorf("%s has the time %v", name, h.ModTime)
		}
		if h.Typeflag == tar.TypeReg {
			var text []byte
			text, err = io.ReadAll(content)
			got[name] = string(text)
		} else if below, _ := root.List(name); len(below) == 0 {
			got[name] = "an empty directory"
		}
		return err
	})
}

func TestUpdate_GivesTheImageTheClientsFiles(t *testing.T) {
	b, random, files := newFixture(t), rand.New(rand.NewPCG(1, 2)), checkout{}
	edit := func() {
		name := fmt.Sprint(random.IntN(5))
		for range []int{0, 1, 1, 1, 2, 2, 2, 2, 2, 2}[random.IntN(10)] {
			name += fmt.Sprint("/", random.IntN(5))
		}
		// A file takes the place of a directory, and the reverse.
		maps.DeleteFunc(files, func(other, _ string) bool {
			return strings.HasPrefix(other+"/", name+"/") || strings.HasPrefix(name, other+"/")
		})
		if random.IntN(5) > 0 || len(files) == 0 {
			files[name] = strings.Repeat(fmt.Sprint(random.IntN(10)), 100_000)
		}
	}
	for range 40 {
		edit()
	}
	sent, whole := 0, 0
	for round := range 25 {
		edit()
		data, size := files.update(t, b.Sections("ann", "app"))
		_, wholeSize := files.update(t, nil)
		sent, whole = sent+size, whole+wholeSize
		if got, err := b.buildUpdate(t, "ann", data); err != nil || !maps.Equal(got, files) {
			t.Fatalf("round %d: %v; the image has %q, want %q", round, err, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(files)))
		}
	}
	if sent > whole/2 {
		t.Errorf("%d of %d bytes were sent", sent, whole)
	}
}

func TestUpdate_KeepsOnlyWhatTheNodeSurelyHas(t *testing.T) {
	files := checkout{"a": strings.Repeat("a", 300_000), "b": "b"}
	whole, _ := files.update(t, nil)
	for name, lose := range map[string]func(b *fixture) (user string){
		"another user": func(*fixture) string { return "bob" },
		"a prune": func(b *fixture) string {
			_, _ = b.PruneCache(t.Context(), buildspec.Prune{All: true})
			return "ann"
		},
		"an update that broke off": func(b *fixture) string {
			_, _ = b.buildUpdate(t, "ann", whole[:100_000])
			return "ann"
		},
	} {
		b := newFixture(t)
		if _, err := b.buildUpdate(t, "ann", whole); err != nil {
			t.Fatal(err)
		}
		unchanged, size := files.update(t, b.Sections("ann", "app"))
		user := lose(b)
		if _, err := b.buildUpdate(t, user, unchanged); size > 0 || !errdefs.IsConflict(err) {
			t.Errorf("%s: sent %d bytes, and got %v", name, size, err)
		}
		if got, err := b.buildUpdate(t, user, whole); err != nil || !maps.Equal(got, files) {
			t.Errorf("%s: the next build has %q, %v", name, slices.Sorted(maps.Keys(got)), err)
		}
	}
}
