package keystore

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"skep/pki/seal"
)

// When the user restarts a node that has autolock, it must come up locked. When the node restarts itself, for example
// to apply its node file, it must stay unlocked. So the node replaces its own process with exec(2), and passes the
// unlock key in a pipe. A pipe's buffer is never swapped out, and disappears if the user stops the process.
//
// On the OS image the init process restarts the node, so the key is passed in a file on a tmpfs. That is safe,
// because the image has no swap, and a user can restart the node only by rebooting.

const (
	// pipeVariable is the environment variable with the number of the pipe's file descriptor.
	pipeVariable = "SKEP_HANDOVER_FD"
	handoverFile = "unlock-key"
)

// HandOverInPipe writes key into a pipe that stays open across exec(2). It returns the NAME=value entry to add to the
// new process's environment.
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

// HandOverInFile writes key to a file in dir, which must be on a tmpfs.
func HandOverInFile(dir string, key seal.Secret) error {
	return os.WriteFile(filepath.Join(dir, handoverFile), key, 0o600)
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
	path := filepath.Join(dir, handoverFile)
	key, _ := os.ReadFile(path) // usually there is no such file
	_ = os.Remove(path)
	if len(key) != seal.KeySize {
		return nil
	}
	return key
}
