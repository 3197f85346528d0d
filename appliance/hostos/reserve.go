package hostos

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"skep/store/pace"
)

const (
	// ReserveSize is enough to pull a small image and start it.
	ReserveSize = 64 << 20
	// plenty is the free room from which on a reserve is made.
	plenty = 8 * ReserveSize
)

// ReserveFile is the path of a reserve.
type ReserveFile string

// Run makes the reserve whenever it is missing and there is plenty of room.
func (f ReserveFile) Run(ctx context.Context) error {
	for {
		_ = f.Make() // it is tried again
		if err := pace.Pause(ctx, time.Minute); err != nil {
			return err
		}
	}
}

// Make makes the reserve if there is plenty of room.
func (f ReserveFile) Make() error {
	if info, err := os.Stat(string(f)); err == nil && info.Size() == ReserveSize || f.free() < plenty {
		return nil
	}
	file, err := os.OpenFile(string(f), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fallocate(int(file.Fd()), 0, 0, ReserveSize), file.Close())
}

// Release gives the reserve up if the disk has less room than that.
func (f ReserveFile) Release() error {
	if f.free() >= ReserveSize {
		return nil
	}
	if err := os.Remove(string(f)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// free returns the bytes that root may still write, or 0.
func (f ReserveFile) free() uint64 {
	var s unix.Statfs_t
	if unix.Statfs(filepath.Dir(string(f)), &s) != nil {
		return 0
	}
	return s.Bfree * uint64(s.Bsize)
}
