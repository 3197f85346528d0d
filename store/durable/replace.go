// Package durable writes files so that they survive a crash or a power cut, and renames files that turn out to be
// damaged anyway, so that they can be inspected later.
package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// ReplaceFile writes a file so that a crash or a power cut leaves either the old
// content or the new one. When it returns without an error, the new one is on the
// disk. Only one caller at a time may replace the same file.
func ReplaceFile(path string, data []byte, mode fs.FileMode) error {
	fresh := path + ".new"
	err := writeSynced(fresh, data, mode)
	if err == nil {
		err = os.Rename(fresh, path)
	}
	if err != nil {
		_ = os.Remove(fresh)
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// ReplaceVolatile writes a file so that readers, and a process that follows a crash, see either the
// old content or the new one. It does not wait for the disk, so it is for state that a reboot ends.
// A crash may leave a file whose name is that of path with a dot before it.
func ReplaceVolatile(path string, data []byte) error {
	dir, name := filepath.Split(path)
	fresh := filepath.Join(dir, "."+name)
	if err := os.WriteFile(fresh, data, 0o600); err != nil {
		return err
	}
	return os.Rename(fresh, path)
}

func writeSynced(path string, data []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}
