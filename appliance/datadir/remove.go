package datadir

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/volumes"
)

// The kernel releases the files of a process some time after it has ended, and gives no sign of that.
const (
	unmountTries = 100
	unmountPause = 50 * time.Millisecond
)

// UnmountRun unmounts the directory of what ends with the machine.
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

// Remove removes what the node made in the directory, and the directory if that was all.
// It returns the names of the rest. Nothing uses the directory any more.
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
		case e.Name() == lockName: // last: it marks the directory as a node's
		case e.Name() == "volumes" && removeEmpty(path):
		case isOwnName(e.Name()):
			if err = volumes.UnmountedBelow(path); err == nil {
				err = os.RemoveAll(path)
			}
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
