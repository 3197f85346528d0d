package images_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"skep/exec/images"
)

// Each file of an image is damaged in turn. The other image works, others can be
// loaded and removed, what a container has mounted stays, and a second load mends it.
func TestLoad_MendsADamagedImageThatCostsNoOther(t *testing.T) {
	seed := open(t)
	whole := saved(t, "whole:1", image(t, runtime.GOARCH, layer(t, file{name: "w"})))
	bad := saved(t, "bad:1", image(t, runtime.GOARCH, layer(t, file{name: "b"}), layer(t, file{name: "c"})))
	more := saved(t, "more:1", image(t, runtime.GOARCH, layer(t, file{name: "m"})))
	if err := seed.Load(t.Context(), bytes.NewReader(bad), nil); err != nil {
		t.Fatal(err)
	}
	var files []string
	for _, pattern := range []string{"blobs/sha256/*", "layers/sha256/*/info.json"} {
		found, err := filepath.Glob(filepath.Join(seed.dir, pattern))
		if err != nil || len(found) == 0 {
			t.Fatalf("no %s, %v", pattern, err)
		}
		for _, f := range found {
			rel, err := filepath.Rel(seed.dir, f)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, rel)
		}
	}
	for _, file := range files {
		t.Run(file, func(t *testing.T) {
			n := open(t)
			for _, archive := range [][]byte{whole, bad} {
				if err := n.Load(t.Context(), bytes.NewReader(archive), nil); err != nil {
					t.Fatal(err)
				}
			}
			fs, err := n.Rootfs(t.Context(), "bad:1")
			if err != nil {
				t.Fatal(err)
			}
			n.users[fs.ID] = []images.User{{Container: "c", Running: true}}
			fs.Release()
			if err := os.Truncate(filepath.Join(n.dir, file), 1); err != nil {
				t.Fatal(err)
			}
			n.reopen(t)
			if !n.Has(t, "whole:1") {
				t.Error("the other image is gone")
			}
			if err := n.Load(t.Context(), bytes.NewReader(more), nil); err != nil {
				t.Errorf("load another: %v", err)
			}
			if _, err := n.Remove(t.Context(), "more:1", false, true); err != nil {
				t.Errorf("remove another: %v", err)
			}
			for _, dir := range fs.Lower {
				if _, err := os.Stat(dir); err != nil && filepath.Dir(file) != filepath.Dir(rel(t, n.dir, dir)) {
					t.Errorf("what a container sees: %v", err)
				}
			}
			if err := n.Load(t.Context(), bytes.NewReader(bad), nil); err != nil {
				t.Errorf("load it again: %v", err)
			}
			if !n.Has(t, "bad:1") {
				t.Error("it does not work after it was loaded again")
			}
		})
	}
}

func rel(t *testing.T, base, path string) string {
	t.Helper()
	r, err := filepath.Rel(base, path)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// A layer and the blob that it was unpacked from are damaged: a pull fetches it again.
func TestPull_FetchesADamagedLayerAgain(t *testing.T) {
	n := open(t)
	img := image(t, runtime.GOARCH, layer(t, file{name: "f"}))
	ref := serve(t) + "/app@" + digestOf(t, img)
	push(t, strings.Replace(ref, "@sha256:", ":", 1), img)
	if err := n.Pull(t.Context(), ref, "", nil, nil); err != nil {
		t.Fatal(err)
	}
	manifest, err := img.Manifest()
	if err != nil {
		t.Fatal(err)
	}
	records, err := filepath.Glob(filepath.Join(n.dir, "layers/sha256/*/info.json"))
	if err != nil || len(records) == 0 {
		t.Fatal(records, err)
	}
	for _, f := range append(records, filepath.Join(n.dir, "blobs/sha256", manifest.Layers[0].Digest.Hex)) {
		if err := os.Truncate(f, 1); err != nil {
			t.Fatal(err)
		}
	}
	n.reopen(t)
	if n.Complete(ref) {
		t.Error("the image should lack a layer")
	}
	if err := n.Pull(t.Context(), ref, "", nil, nil); err != nil {
		t.Fatal(err)
	}
	if !n.Complete(ref) || !n.Has(t, ref) {
		t.Error("the image does not work after it was pulled again")
	}
}

func TestSweep_KeepsAnImageThatCannotBeReadForAMoment(t *testing.T) {
	n := open(t)
	only := saved(t, "only:1", image(t, runtime.GOARCH, layer(t, file{name: "w"})))
	if err := n.Load(t.Context(), bytes.NewReader(only), nil); err != nil {
		t.Fatal(err)
	}
	rec, _, err := n.Catalog().Find("only:1")
	if err != nil {
		t.Fatal(err)
	}
	n.reopen(t) // or it would remember the image's layers
	// Reading a directory fails, as reading a file does during an I/O error.
	manifest, aside := filepath.Join(n.dir, "blobs/sha256", rec.Manifest.Encoded()), filepath.Join(n.dir, "manifest")
	if err = errors.Join(os.Rename(manifest, aside), os.Mkdir(manifest, 0o700)); err != nil {
		t.Fatal(err)
	}
	if err = n.CanSweep(); err == nil || !strings.Contains(err.Error(), rec.ID()) {
		t.Errorf("got %v, want an error that names the image", err)
	}
	_, err = n.Sweep()
	if err = errors.Join(err, os.Remove(manifest), os.Rename(aside, manifest)); err != nil {
		t.Fatal(err)
	}
	if !n.Complete("only:1") {
		t.Error("the image has lost its layers")
	}
}
