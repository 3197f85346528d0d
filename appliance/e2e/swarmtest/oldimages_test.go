package swarmtest

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/appliance/e2e/nodetest"
)

func TestOldImages_GoFromADiskThatFillsUp(t *testing.T) {
	t.Parallel()
	binary := nodeBinary(t)
	n := nodetest.New(t, binary, "oldimages", nodetest.File)
	data := n.Path("data")
	if err := errors.Join(os.Mkdir(data, 0o700), unix.Mount("tmpfs", data, "tmpfs", 0, "size=250m,mode=700")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { leave(t, n, binary, data) })
	n.Start(t)
	docker, repo := n.CLI(t, dockerCLI(t)), serveRegistry(t, n, false)+"/app"
	docker.LoadBusybox()
	for _, tag := range []string{"old", "named", "built"} {
		docker.Run("run", "--name", tag, "--network", "none", "busybox", "dd", "if=/dev/urandom", "of=/f", "bs=1M", "count=2")
		docker.Run("commit", tag, repo+":"+tag)
		docker.Run("rm", tag)
		if tag != "built" {
			docker.Run("push", repo+":"+tag)
			docker.Run("rmi", repo+":"+tag)
			docker.Run("pull", repo+":"+tag)
		}
	}
	docker.Run("service", "create", "-d", "--name", "idle", "--replicas", "0", repo+":named")
	n.Stop(t)
	ageImages(t, filepath.Join(data, "images"))
	n.Start(t)
	eventually(t, "the node leads", func() bool { _, err := docker.Try("node", "ls"); return err == nil })

	var fs unix.Statfs_t
	if err := unix.Statfs(data, &fs); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(n.Path("data", "fill"), make([]byte, int64(fs.Bavail-fs.Blocks/10)*fs.Bsize), 0o600); err != nil {
		t.Fatal(err)
	}
	tags := func() string { return docker.Run("images", "--format", "{{.Tag}}", repo) }
	eventually(t, "the old image is removed", func() bool { return !strings.Contains(tags(), "old") })
	if left := tags(); !strings.Contains(left, "named") || !strings.Contains(left, "built") {
		t.Errorf("left are only %q", left)
	}
	n.Stop(t)
}

// ageImages makes the images of a node that does not run look unused for years.
func ageImages(t *testing.T, dir string) {
	t.Helper()
	refs := filepath.Join(dir, "refs.json")
	text, err := os.ReadFile(refs)
	err = errors.Join(err, os.WriteFile(refs, regexp.MustCompile(`"Tagged":"[^"]*"`).ReplaceAll(text, []byte(`"Tagged":"2020-01-01T00:00:00Z"`)), 0o600))
	blobs, _ := filepath.Glob(filepath.Join(dir, "blobs", "sha256", "*"))
	for _, blob := range blobs {
		err = errors.Join(err, os.Chtimes(blob, time.Time{}, time.Unix(1, 0)))
	}
	if err != nil {
		t.Fatal(err)
	}
}
