package boottest_test

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"skep/appliance/e2e/nodetest"
)

// builds has what the builder has made for all tests, in a directory for each command line.
var builds struct {
	sync.Mutex
	root string
	done map[string]bool
}

// runBuilder does what make image does, less compressed.
func runBuilder(tb testing.TB, what, version, dir string, args ...string) {
	tb.Helper()
	tool(tb, "../..", "go", append([]string{"run", "./packaging/disk", what, "-version", version, "-level", "3", "-binary", nodetest.Binary(tb), "-out", dir}, args...)...)
}

// built returns the directory of an image or an initramfs. Tests must not change its files.
func built(tb testing.TB, what, version string, args ...string) string {
	tb.Helper()
	return builtOnce(tb, what+"-"+version+strings.Join(args, ""), func(dir string) { runBuilder(tb, what, version, dir, args...) })
}

// releasedImage returns the previous release's image, as that release's builder makes it.
func releasedImage(tb testing.TB) string {
	tb.Helper()
	const release = nodetest.PreviousRelease
	dir := builtOnce(tb, release, func(dir string) {
		source := tb.TempDir()
		tool(tb, "../..", "git", "archive", "-o", source+"/source.tar", release)
		tool(tb, source, "tar", "-xf", "source.tar")
		packages, err := filepath.Abs("../../bin/debian")
		if err != nil {
			tb.Fatal(err)
		}
		tool(tb, source, "go", "run", "./packaging/disk", "image", "-cloud", "-version", release, "-level", "3",
			"-binary", nodetest.Released(tb, release), "-debian", packages, "-out", dir)
	})
	return dir + "/skep-" + release + "-amd64.img.zst"
}

func builtOnce(tb testing.TB, name string, build func(dir string)) string {
	tb.Helper()
	builds.Lock()
	defer builds.Unlock()
	if builds.root == "" {
		root, err := os.MkdirTemp("", "boottest") //nolint:usetesting // TestMain removes it
		if err != nil {
			tb.Fatal(err)
		}
		builds.root, builds.done = root, map[string]bool{}
	}
	dir := filepath.Join(builds.root, name)
	if !builds.done[dir] {
		build(dir)
		builds.done[dir] = true
	}
	return dir
}

// imageFile returns a file of -image, or of an image that is built with args, by the end of its name.
func imageFile(tb testing.TB, ending string, args ...string) string {
	tb.Helper()
	if *image != "" {
		return strings.TrimSuffix(*image, ".img.zst") + ending
	}
	return built(tb, "image", "test", args...) + "/skep-test-amd64" + ending
}

// imageDisk returns a new raw disk with the image of [imageFile].
func imageDisk(tb testing.TB, args ...string) string {
	tb.Helper()
	return unpack(tb, imageFile(tb, ".img.zst", args...))
}

// testDisk returns a new raw disk with an image of the version "test".
func testDisk(tb testing.TB, args ...string) string {
	tb.Helper()
	return unpack(tb, built(tb, "image", "test", args...)+"/skep-test-amd64.img.zst")
}

func unpack(tb testing.TB, packed string) string {
	tb.Helper()
	disk := tb.TempDir() + "/disk.img"
	tool(tb, "", "zstd", "-qd", packed, "-o", disk)
	return disk
}
