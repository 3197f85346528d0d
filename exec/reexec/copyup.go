package reexec

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	cfs "github.com/containerd/continuity/fs"
	"golang.org/x/sys/unix"
)

// CopyUp fills an empty volume with the files that the image has at its mount point.
type CopyUp struct {
	Volume string // directory on the node
	Target string // path in the container
	// Lock is a directory of the volume that containers do not see. It is locked during the
	// copy, so that a second container finds the volume empty or whole.
	Lock string
	// Staging, if it is set, is a path beside Volume. The files are copied there and then moved,
	// so that a copy that fails or is killed leaves the volume empty.
	Staging string
	// IfWritable leaves a volume empty whose file system refuses writes.
	IfWritable bool
}

func (c CopyUp) do(root string) error {
	r, err := os.Open(root)
	if err != nil {
		return fmt.Errorf("fill volume: %w", err)
	}
	defer r.Close()
	src, err := openIn(r, c.Target, unix.O_DIRECTORY)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("fill volume: %w", err)
	}
	defer src.Close()
	if err := c.fill("/proc/self/fd/" + strconv.Itoa(int(src.Fd())) + "/."); err != nil {
		return fmt.Errorf("fill volume from %s: %w", c.Target, err)
	}
	return nil
}

func (c CopyUp) fill(from string) error {
	unlock, err := lockDir(c.Lock)
	if err != nil {
		return err
	}
	defer unlock()
	if empty, err := isEmpty(c.Volume); err != nil || !empty {
		return err
	}
	if c.IfWritable && unix.Access(c.Volume, unix.W_OK) != nil {
		return nil // the container only reads it
	}
	if c.Staging != "" {
		// EXDEV: somebody has mounted another file system at the volume.
		if err := c.fillInTwoSteps(from); !errors.Is(err, unix.EXDEV) {
			return err
		}
	}
	return cfs.CopyDir(c.Volume, from)
}

func (c CopyUp) fillInTwoSteps(from string) error {
	if err := os.RemoveAll(c.Staging); err != nil {
		return err
	}
	defer os.RemoveAll(c.Staging)
	if err := cfs.CopyDir(c.Staging, from); err != nil {
		return err
	}
	entries, err := os.ReadDir(c.Staging)
	if err != nil {
		return err
	}
	for _, e := range entries {
		// A container that runs with the empty volume may have made the name meanwhile.
		err = unix.Renameat2(unix.AT_FDCWD, filepath.Join(c.Staging, e.Name()), unix.AT_FDCWD, filepath.Join(c.Volume, e.Name()), unix.RENAME_NOREPLACE)
		if errors.Is(err, unix.EEXIST) {
			err = os.RemoveAll(filepath.Join(c.Staging, e.Name()))
		}
		if errors.Is(err, unix.EINVAL) { // NFS has no such rename
			err = unix.EXDEV
		}
		if err != nil {
			return fmt.Errorf("move %s: %w", e.Name(), err)
		}
	}
	return cfs.CopyDir(c.Volume, c.Staging) // it is empty now: this copies owner, mode and attributes
}

// lockDir waits for the lock of a directory, which ends with the process at the latest.
func lockDir(dir string) (unlock func(), err error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		err = unix.Flock(int(d.Fd()), unix.LOCK_EX)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", dir, err), d.Close())
	}
	return func() { _ = d.Close() }, nil
}

func isEmpty(dir string) (bool, error) {
	d, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if errors.Is(err, unix.ENOTDIR) { // a subpath may be a file
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer d.Close()
	if _, err = d.Readdirnames(1); errors.Is(err, io.EOF) {
		return true, nil
	}
	return false, err
}
