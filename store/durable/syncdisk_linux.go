package durable

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// SyncDisk makes all that was written to the file system of a path durable. For many files that is
// cheaper than to sync each.
func SyncDisk(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	if err = unix.Syncfs(int(f.Fd())); err != nil {
		err = &os.PathError{Op: "sync", Path: path, Err: err}
	}
	return errors.Join(err, f.Close())
}
