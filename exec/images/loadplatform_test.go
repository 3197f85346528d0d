package images_test

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

func TestLoad_ChoosesTheRequestedPlatform(t *testing.T) {
	var index v1.ImageIndex = empty.Index
	for _, arch := range []string{"amd64", "arm64", "s390x"} {
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add:        image(t, arch, layer(t, file{name: "arch", body: arch})),
			Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}},
		})
	}
	dir, err := layout.Write(t.TempDir(), empty.Index)
	if err != nil {
		t.Fatal(err)
	}
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	name := layout.WithAnnotations(map[string]string{ocispec.AnnotationRefName: "multi:1"})
	if err := errors.Join(dir.AppendIndex(index, name), w.AddFS(os.DirFS(string(dir))), w.Close()); err != nil {
		t.Fatal(err)
	}
	for archs, want := range map[string]string{
		"s390x":         "s390x, <nil>",
		"riscv64 s390x": "s390x, <nil>",
		"riscv64":       ", the archive does not provide the specified platform (linux/riscv64)",
		"arm64 s390x":   ", a node stores only one platform of an image",
	} {
		var only []ocispec.Platform
		for arch := range strings.FieldsSeq(archs) {
			only = append(only, ocispec.Platform{OS: "linux", Architecture: arch})
		}
		n := open(t)
		err := n.Load(t.Context(), bytes.NewReader(archive.Bytes()), nil, only...)
		loaded, _ := n.Inspect(t.Context(), "multi:1")
		if got := fmt.Sprintf("%s, %v", loaded.Architecture, err); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", archs, got, want)
		}
	}
}
