package containers_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
)

func TestMounts_OfAnImage(t *testing.T) {
	w := newWorld(t)
	w.next = t.TempDir()
	succeed(t, os.Mkdir(filepath.Join(w.next, "site"), 0o755), os.WriteFile(filepath.Join(w.next, "site/page"), []byte("hello"), 0o644),
		os.Symlink("../..", filepath.Join(w.next, "out")))
	e := w.engine(t)
	part := func(subpath string) []mount.Mount {
		return []mount.Mount{{Type: mount.TypeImage, Source: "next", Target: "/m", ImageOptions: &mount.ImageOptions{Subpath: subpath}}}
	}
	for subpath, file := range map[string]string{"": "/m/site/page", "site": "/m/page", "site/page": "/m"} {
		r := request("read", file, "write", file, "changed")
		r.HostConfig.Mounts = part(subpath)
		if _, stdout, stderr := run(t, e, r); !strings.Contains(stdout, "hello") || !strings.Contains(stdout+stderr, "read-only file system") {
			t.Errorf("subpath %q: got %q and %q", subpath, stdout, stderr)
		}
	}
	for subpath, want := range map[string]string{"none": "subpath of image next: cannot access path none", "out": "escapes"} {
		r := request("exit", "0")
		r.HostConfig.Mounts = part(subpath)
		cannotRun(t, e, r, want)
	}
	if users := e.ImageUsers("sha256:" + strings.Repeat("cd", 32)); len(users) == 0 || users[0].Image != "next" {
		t.Errorf("the mounted image is used by %+v", users)
	}
}
