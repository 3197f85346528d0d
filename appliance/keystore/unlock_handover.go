package keystore

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"skep/pki/seal"
)

// A restart that the node itself decides on must not lock it, but one by the user must. The node
// therefore replaces its own process, and passes the unlock key in a pipe: that is never swapped
// out, and is gone if the user stops the process. On the OS image the first process restarts the
// node, and the key waits in a tmpfs. The image has no swap, and its user can only reboot.

const (
	// pipeVariable has the number of the pipe's file descriptor.
	pipeVariable = "SKEP_HANDOVER_FD"
	handedKey    = "unlock-key"
)

// HandOverInPipe leaves key for the program that replaces this process. It returns an entry for
// that program's environment.
func HandOverInPipe(key seal.Secret) (variable string, err error) {
	var ends [2]int
	if err = unix.Pipe2(ends[:], unix.O_NONBLOCK); err == nil {
		_, err = unix.Write(ends[1], key)
		_ = unix.Close(ends[1])
	}
	if err != nil {
		return "", fmt.Errorf("pass the unlock key to the next process: %w", err)
	}
	return pipeVariable + "=" + strconv.Itoa(ends[0]), nil
}

// HandOverInFile leaves key in dir, which must be in memory.
func HandOverInFile(dir string, key seal.Secret) error {
	return os.WriteFile(filepath.Join(dir, handedKey), key, 0o600)
}

// Inherit returns the key of [HandOverInPipe] or nil, and closes the pipe. It must be called
// before the process starts a child or copies its environment.
func Inherit() seal.Secret {
	fd, err := strconv.Atoi(os.Getenv(pipeVariable))
	if err != nil {
		return nil
	}
	_ = os.Unsetenv(pipeVariable)
	defer func() { _ = unix.Close(fd) }()
	key := make(seal.Secret, seal.KeySize)
	if n, _ := unix.Read(fd, key); n != len(key) {
		return nil
	}
	return key
}

// TakeOver returns the key of [HandOverInFile] or nil, and removes the file.
func TakeOver(dir string) seal.Secret {
	path := filepath.Join(dir, handedKey)
	key, _ := os.ReadFile(path) // there is seldom one
	_ = os.Remove(path)
	if len(key) != seal.KeySize {
		return nil
	}
	return key
}
