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
	// so that a copy that fails or is killed leaves the volume empty. A move that is killed is
	// finished by the next fill.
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
	if c.Staging != "" {
		if err := c.moveIn(); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.EXDEV) {
			return err
		}
	}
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

// whole returns the name that the staged copy gets once it is complete.
func (c CopyUp) whole() string { return filepath.Join(c.Staging, "whole") }

func (c CopyUp) fillInTwoSteps(from string) error {
	if err := os.RemoveAll(c.Staging); err != nil {
		return err
	}
	if err := os.Mkdir(c.Staging, 0o700); err != nil {
		return err
	}
	partial := filepath.Join(c.Staging, "partial")
	err := cfs.CopyDir(partial, from)
	if err == nil {
		err = os.Rename(partial, c.whole())
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(c.Staging))
	}
	return c.moveIn()
}

// moveIn moves a complete copy into the volume. It returns fs.ErrNotExist if there is none, and
// EXDEV, without the copy, if files cannot be moved there. After other errors the copy stays for
// the next attempt.
func (c CopyUp) moveIn() error {
	entries, err := os.ReadDir(c.whole())
	if err != nil {
		return err
	}
	for _, e := range entries {
		from := filepath.Join(c.whole(), e.Name())
		err = unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, filepath.Join(c.Volume, e.Name()), unix.RENAME_NOREPLACE)
		switch {
		case errors.Is(err, unix.EEXIST): // a container that runs with the volume has made the name meanwhile
			err = os.RemoveAll(from)
		case errors.Is(err, unix.EXDEV), errors.Is(err, unix.EINVAL): // EINVAL: NFS has no such rename
			err = errors.Join(unix.EXDEV, os.RemoveAll(c.Staging))
		}
		if err != nil {
			return fmt.Errorf("move %s: %w", e.Name(), err)
		}
	}
	if err := cfs.CopyDir(c.Volume, c.whole()); err != nil { // it is empty now: this copies owner, mode and attributes
		return err
	}
	return os.RemoveAll(c.Staging)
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
