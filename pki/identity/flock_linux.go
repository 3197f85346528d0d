package identity

import (
	"os"

	"golang.org/x/sys/unix"
)

// lockDir keeps other processes from a directory until it is closed.
func lockDir(dir *os.File) error { return unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB) }
