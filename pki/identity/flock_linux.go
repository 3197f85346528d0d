package identity

import (
	"os"

	"golang.org/x/sys/unix"
)

// lockDir takes an exclusive lock on dir, which lasts until dir is closed. It fails if another process holds it.
func lockDir(dir *os.File) error { return unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB) }
