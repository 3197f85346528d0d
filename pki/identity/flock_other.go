//go:build !linux

package identity

import (
	"errors"
	"os"
)

// lockDir fails: only nodes have a keystore, and they run on Linux.
func lockDir(*os.File) error { return errors.ErrUnsupported }
