package images_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// indexOf is an index. Each platform is "ARCH", "ARCH/VARIANT", or empty for an entry without one.
func indexOf(platforms []string, entries ...mutate.Appendable) v1.ImageIndex {
	index := v1.ImageIndex(empty.Index)
	for i, e := range entries {
		add := mutate.IndexAddendum{Add: e}
		if arch, variant, _ := strings.Cut(platforms[i], "/"); arch != "" {
			add.Platform = &v1.Platform{OS: "linux", Architecture: arch, Variant: variant}
		}
		index = mutate.AppendManifests(index, add)
	}
	return index
}

// wantRight fails the test unless the file f of an image holds "right".
func (n *node) wantRight(t *testing.T, ref string) {
	t.Helper()
	root, err := n.Rootfs(t.Context(), ref)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Release()
	if got := read(t, root, "f"); got != "right" {
		t.Errorf("f holds %q", got)
	}
}

func TestPull_FindsItsManifestInEveryKindOfIndex(t *testing.T) {
	host := serve(t)
	right, wrong := image(t, "amd64", layer(t, file{name: "f", body: "right"})), image(t, "s390x", layer(t, file{name: "f"}))
	both := indexOf([]string{"s390x", "amd64"}, wrong, right)
	for name, index := range map[string]v1.ImageIndex{
		"nested":          indexOf([]string{""}, both),
		"nested-twice":    indexOf([]string{"s390x", "amd64"}, wrong, indexOf([]string{""}, both)),
		"nested-siblings": indexOf([]string{"", ""}, indexOf([]string{"s390x"}, wrong), indexOf([]string{"amd64"}, right)),
		"no-platforms":    indexOf([]string{"", ""}, wrong, right),
		"levels":          indexOf([]string{"386", "amd64/v3", "amd64/v2"}, wrong, wrong, right),
	} {
		t.Run(name, func(t *testing.T) {
			ref, n := host+"/"+name+":1", open(t)
			push(t, ref, index)
			if err := n.Pull(t.Context(), ref, "linux/amd64", nil, nil); err != nil {
				t.Fatal(err)
			}
			n.wantRight(t, ref)

			// The indexes outlast a sweep, and go into an archive.
			var archive bytes.Buffer
			if _, err := n.Sweep(); err != nil {
				t.Fatal(err)
			}
			if err := n.Save(t.Context(), []string{ref}, &archive); err != nil {
				t.Fatal(err)
			}
			other := open(t)
			if err := other.Load(t.Context(), &archive, nil); err != nil {
				t.Fatal(err)
			}
			pinned := host + "/" + name + "@" + digestOf(t, index)
			other.wantRight(t, pinned)

			// Another node fetches them without the registry.
			other = open(t, beside(&neighbour{node: n}, &nothing{}))
			if err := other.Pull(t.Context(), pinned, "linux/amd64", nil, nil); err != nil {
				t.Fatal(err)
			}
			other.wantRight(t, pinned)
		})
	}
}

func TestPull_RefusesIndexesWithoutEnd(t *testing.T) {
	ref := serve(t) + "/deep:1"
	index := indexOf([]string{runtime.GOARCH}, image(t, runtime.GOARCH))
	for range 33 {
		index = indexOf([]string{""}, index)
	}
	push(t, ref, index)
	if err := open(t).Pull(t.Context(), ref, "", nil, nil); err == nil || !strings.Contains(err.Error(), "more than 32 of its entries") {
		t.Errorf("got %v", err)
	}
}

// blobsOf returns the blobs of an image as the files of an OCI layout.
func blobsOf(t *testing.T, img v1.Image) (files []file) {
	t.Helper()
	dir := os.DirFS(ociDir(t, "x:1", img))
	names, _ := fs.Glob(dir, "blobs/sha256/*")
	for _, name := range names {
		body, err := fs.ReadFile(dir, name)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file{name: name, body: string(body)})
	}
	return files
}

func TestLoad_TakesUnusualLayouts(t *testing.T) {
	img := image(t, runtime.GOARCH, layer(t, file{name: "f", body: "right"}))
	attestation := compressed(t, []byte("{}"), []byte("{}"), "application/vnd.in-toto+json")
	chart, err := mutate.AppendLayers(mutate.ConfigMediaType(empty.Image, "application/vnd.cncf.helm.config.v1+json"), static.NewLayer([]byte("chart"), types.OCILayer))
	if err != nil {
		t.Fatal(err)
	}
	raw, _ := img.RawManifest()
	m, _ := img.Manifest()
	unversioned := bytes.Replace(raw, []byte(`"schemaVersion":2,`), nil, 1)
	files := []file{
		{name: "blobs/sha256/._" + sum(raw)[7:], body: "attributes of macOS"},
		{name: "blobs/sha256/" + sum(unversioned)[7:], body: string(unversioned)},
		{name: "manifest.json", body: fmt.Sprintf(`[{"Config":"blobs/sha256/%s","Layers":["blobs/sha256/%s"]}]`, m.Config.Digest.Hex, m.Layers[0].Digest.Hex)},
	}
	for _, each := range []v1.Image{img, attestation, chart} {
		files = append(files, blobsOf(t, each)...)
	}
	named := func(digest, name string) map[string]any {
		return map[string]any{"digest": digest, "annotations": map[string]string{"io.containerd.image.name": name}}
	}
	for name, tt := range map[string]struct {
		entries []map[string]any
		ref     string
	}{
		"no schema version":      {[]map[string]any{named(sum(unversioned), "x:1")}, "x:1"},
		"a name with a digest":   {[]map[string]any{named(sum(raw), "x@"+sum(raw))}, "x@" + sum(raw)},
		"a tag and a digest":     {[]map[string]any{named(sum(raw), "x:1@"+sum(raw))}, "x:1"},
		"artifacts beside it":    {[]map[string]any{named(digestOf(t, attestation), ""), named(digestOf(t, chart), "chart:1"), named(sum(raw), "x:1")}, "x:1"},
		"SHA-512 beside it":      {[]map[string]any{named("sha512:"+strings.Repeat("0", 128), "y:1"), named(sum(raw), "x:1")}, "x:1"},
		"only Docker's manifest": {nil, m.Config.Digest.String()},
	} {
		t.Run(name, func(t *testing.T) {
			index, _ := json.Marshal(map[string]any{"manifests": tt.entries})
			n := open(t)
			if err := n.Load(t.Context(), bytes.NewReader(tarOf(t, append([]file{{name: "index.json", body: string(index)}}, files...)...)), nil); err != nil {
				t.Fatal(err)
			}
			n.wantRight(t, tt.ref)
		})
	}
}
