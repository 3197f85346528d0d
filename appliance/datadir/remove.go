package datadir

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/volumes"
)

// The kernel closes the files of a process some time after it has exited, and there is no event for that. Until then
// an unmount fails with EBUSY, so it is retried.
const (
	unmountTries = 100
	unmountPause = 50 * time.Millisecond
)

// UnmountRun unmounts the tmpfs "run", which discards its files.
func (d *Dir) UnmountRun() error {
	err := unix.Unmount(d.Join("run"), 0)
	for try := 1; errors.Is(err, unix.EBUSY) && try < unmountTries; try++ {
		time.Sleep(unmountPause) //nolint:forbidigo // there is nothing to wait on
		err = unix.Unmount(d.Join("run"), 0)
	}
	if err != nil {
		return fmt.Errorf("unmount %s: %w", d.Join("run"), err)
	}
	return nil
}

// Remove deletes the files that the node created in the directory, and the directory itself if nothing else is in it.
// It returns the names that it left alone. The node and its containers must be stopped.
func (d *Dir) Remove() (left []string, err error) {
	if err = d.UnmountRun(); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return nil, fmt.Errorf("remove data directory: %w", err)
	}
	for _, e := range entries {
		path := d.Join(e.Name())
		switch {
		case e.Name() == lockName:
			// Deleted last: it marks the directory as Skep's, so an interrupted removal can be repeated.
		case e.Name() == "volumes" && removeEmpty(path):
			// The caller has removed Skep's volumes. If anything is left, it is not Skep's, and is kept.
		case isOwnName(e.Name()):
			// RemoveAll would descend into mounts and delete other people's files, so check for mounts first.
			if err = volumes.UnmountedBelow(path); err == nil {
				err = os.RemoveAll(path)
			}
			// A mount point cannot be removed. That is no error if it is empty.
			if err != nil && !removeEmpty(path) {
				return nil, fmt.Errorf("remove data directory: %w", err)
			}
		default:
			left = append(left, e.Name())
		}
	}
	if err := os.Remove(d.Join(lockName)); err != nil {
		return left, fmt.Errorf("remove data directory: %w", err)
	}
	removeEmpty(d.path)
	return left, nil
}

// removeEmpty removes a directory if it is empty, and reports whether it was. A mount point
// stays.
func removeEmpty(dir string) bool {
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) > 0 {
		return false
	}
	_ = unix.Rmdir(dir)
	return true
}
