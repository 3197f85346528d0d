//go:build unix

package folders

import (
	"os"

	"golang.org/x/sys/unix"
)

// isLocked reports whether another program holds a write lock on a file, as LevelDB, RocksDB, Lucene and InnoDB do.
func isLocked(f *os.File) bool {
	lock := unix.Flock_t{Type: unix.F_RDLCK}
	return unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}
