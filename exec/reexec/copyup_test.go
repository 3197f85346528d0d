package reexec

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"skep/store/needs"
)

const imageFiles = 300

func newCopyUp(t *testing.T, dir string) (root string, c CopyUp) {
	t.Helper()
	root = t.TempDir()
	c = CopyUp{Volume: filepath.Join(dir, "data"), Target: "/www", Lock: dir, Staging: filepath.Join(dir, "new")}
	err := errors.Join(os.Mkdir(c.Volume, 0o755), os.Mkdir(filepath.Join(root, "www"), 0o710))
	for i := range imageFiles {
		err = errors.Join(err, os.WriteFile(filepath.Join(root, "www", strconv.Itoa(i)), []byte("page"), 0o644))
	}
	if err != nil {
		t.Fatal(err)
	}
	return root, c
}

func TestCopyUp_EachOfSeveralFindsTheWhole(t *testing.T) {
	for _, staged := range []bool{true, false} {
		root, c := newCopyUp(t, t.TempDir())
		if !staged {
			c.Staging = ""
		}
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() {
				err := c.do(root)
				if files, _ := os.ReadDir(c.Volume); err != nil || len(files) != imageFiles {
					t.Errorf("staged %v: %d files, %v", staged, len(files), err)
				}
			})
		}
		all.Wait()
		if fi, err := os.Stat(c.Volume); err != nil || fi.Mode().Perm() != 0o710 {
			t.Errorf("staged %v: the volume is %v, %v", staged, fi.Mode(), err)
		}
	}
}

func TestCopyUp_FullDiskLeavesTheVolumeEmpty(t *testing.T) {
	needs.Root(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "nr_inodes=50"); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }()
	root, c := newCopyUp(t, dir)
	err := c.do(root)
	if files, _ := os.ReadDir(c.Volume); !errors.Is(err, unix.ENOSPC) || len(files) > 0 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	err = errors.Join(unix.Mount("", dir, "", unix.MS_REMOUNT, "nr_inodes=1000"), c.do(root))
	if files, _ := os.ReadDir(c.Volume); err != nil || len(files) != imageFiles {
		t.Errorf("with room: %d files, %v", len(files), err)
	}
}

func TestCopyUp_FinishesAMoveThatWasKilled(t *testing.T) {
	root, c := newCopyUp(t, t.TempDir())
	whole := filepath.Join(c.Staging, "whole")
	err := errors.Join(os.Mkdir(c.Staging, 0o700), os.CopyFS(whole, os.DirFS(filepath.Join(root, "www"))))
	if err = errors.Join(err, os.Rename(filepath.Join(whole, "0"), filepath.Join(c.Volume, "0"))); err != nil {
		t.Fatal(err)
	}
	err = c.do(root)
	if files, _ := os.ReadDir(c.Volume); err != nil || len(files) != imageFiles {
		t.Errorf("%d files, %v", len(files), err)
	}
	if _, err := os.Lstat(c.Staging); err == nil {
		t.Error("the staging directory is left")
	}
}
