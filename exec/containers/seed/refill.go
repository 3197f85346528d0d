package seed

import (
	"errors"
	"os"
	"path/filepath"

	cfs "github.com/containerd/continuity/fs"
	"golang.org/x/sys/unix"

	"skep/store/durable"
)

// Refill replaces the directory of a volume by a copy of from, whose seed is s. The caller has checked that the volume
// [Seed.Matches] its former seed. staging is a path next to the volume.
//
// The copy is written to disk, and then exchanged with the volume in one step. A crash therefore leaves either all old
// files or all new ones, each with their seed. The next refill removes the others.
func (s Seed) Refill(volume, from, staging string) (err error) {
	next := filepath.Join(staging, "refill")
	if err = errors.Join(os.RemoveAll(next), os.MkdirAll(staging, 0o700)); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(next)) }()
	if err = cfs.CopyDir(next, from); err != nil {
		return err
	}
	s.Store(next)
	if err = durable.SyncDisk(next); err != nil {
		return err
	}
	err = unix.Renameat2(unix.AT_FDCWD, next, unix.AT_FDCWD, volume, unix.RENAME_EXCHANGE)
	switch {
	case errors.Is(err, unix.EBUSY), errors.Is(err, unix.EXDEV), errors.Is(err, unix.EINVAL):
		return nil // somebody has mounted a disk at the volume, or it is on NFS: it keeps its files
	case err != nil:
		return os.NewSyscallError("exchange", err)
	}
	return durable.SyncDir(filepath.Dir(volume))
}
