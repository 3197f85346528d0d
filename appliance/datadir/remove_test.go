package datadir

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"skep/store/needs"
)

func TestUnmountRun_WaitsForAProcessThatIsEnding(t *testing.T) {
	needs.Root(t)
	d := &Dir{path: t.TempDir()}
	if err := os.Mkdir(d.Join("run"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", d.Join("run"), "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Unmount(d.Join("run"), unix.MNT_DETACH) }()
	f, err := os.Create(d.Join("run", "open"))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		if d.UnmountRun() == nil {
			t.Error("a directory that stays in use was unmounted")
		}
		time.AfterFunc(time.Second, func() { _ = f.Close() })
		if failed := d.UnmountRun(); failed != nil {
			t.Error(failed)
		}
	})
}
