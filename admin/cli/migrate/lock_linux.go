package migrate

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skep/store/durable"
)

// lock makes a directory, and keeps other commands out until the file is closed or the process ends.
func lock(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := durable.SyncDir(filepath.Dir(filepath.Clean(dir))); err != nil {
		return nil, err
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		err = errors.New("another 'skep migrate' command is running")
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}
