package pagetest

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

// ProgramArchive returns the path of an archive with an image that has busybox and a program of this
// machine, and runs a command in a shell.
func ProgramArchive(tb testing.TB, image, command, program string) string {
	tb.Helper()
	path := needs.Program(tb, program)
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	addFiles(tb, w, withLibraries(tb, path))
	must(tb, w.Close())
	return writeArchive(tb, image, layer.Bytes(), v1.Config{Cmd: []string{"sh", "-ec", command}, Env: []string{"PATH=/bin:" + filepath.Dir(path)}})
}

func withLibraries(tb testing.TB, program string) []string {
	tb.Helper()
	libraries, err := exec.Command("ldd", program).Output()
	must(tb, err)
	return append(regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1), program)
}

func addFiles(tb testing.TB, w *tar.Writer, paths []string) {
	tb.Helper()
	for _, path := range paths {
		data, err := os.ReadFile(path)
		must(tb, err)
		addFile(tb, w, path, data)
	}
}

func addFile(tb testing.TB, w *tar.Writer, path string, data []byte) {
	tb.Helper()
	must(tb, w.WriteHeader(&tar.Header{Name: path[1:], Mode: 0o755, Size: int64(len(data))}))
	_, err := w.Write(data)
	must(tb, err)
}

// writeArchive saves an image of busybox with one more layer, and returns the archive's path.
func writeArchive(tb testing.TB, image string, files []byte, config v1.Config) string {
	tb.Helper()
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil },
		tarball.WithCompressionLevel(0))
	must(tb, err)
	img, err := mutate.AppendLayers(nodetest.Busybox(tb), layer)
	must(tb, err)
	img, err = mutate.Config(img, config)
	must(tb, err)
	tag, err := name.NewTag(image)
	must(tb, err)
	path := filepath.Join(tb.TempDir(), "image.tar")
	must(tb, tarball.WriteToFile(path, tag, img))
	return path
}
