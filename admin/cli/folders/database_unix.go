//go:build unix

package folders

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// isLocked reports whether another program holds a write lock on a file, as RocksDB, Lucene, InnoDB and bbolt do. Linux
// has two kinds of locks that do not see each other. Closing f releases the one that this takes.
func isLocked(f *os.File) bool {
	if errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK) {
		return true
	}
	lock := unix.Flock_t{Type: unix.F_RDLCK}
	return unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}
