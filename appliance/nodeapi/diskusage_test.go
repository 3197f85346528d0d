package nodeapi

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skep/store/needs"
)

func TestExplain_DoesNotCountTheFilesOfTheFailedOperation(t *testing.T) {
	needs.Root(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=20m"); err != nil {
		needs.Missing(t, "a tmpfs cannot be mounted")
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	for _, name := range []string{"images/layers/a", "images/tmp/layers/a", "images/tmp/blobs/a", "build/tmp/a", "containers/step/upper/a", "containers/db/upper/a"} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, make([]byte, 1<<20), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got := DiskSurvey{DataDir: dir}.Explain(t.Context(), dir, "step")
	for _, want := range []string{"1.049MB of containers", "1.049MB of images and build cache", "not counting 4.194MB"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}
