package appliance

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"skep/appliance/boot/initctl"
	"skep/appliance/keystore"
	"skep/appliance/nodefile"
	"skep/pki/seal"
)

// restartInterval is the minimum time between two starts of a node that keeps failing. It matches the systemd unit.
const restartInterval = 2 * time.Second

// unlockKey returns the unlock key to pass to the next process, or nil if there is none.
func (n *node) unlockKey() seal.Secret {
	if n.member.Keys == nil {
		return n.inheritedKey
	}
	return n.member.Keys.UnlockKey()
}

// exitToSupervisor prepares a restart on the OS image, where the init process restarts the node. It leaves key, which
// may be nil, in a file in memory, and returns the error to exit with.
func exitToSupervisor(cause error, key seal.Secret) error {
	if key != nil {
		if err := keystore.HandOverInFile(initctl.Dir, key); err != nil {
			return errors.Join(cause, err)
		}
	}
	if errors.Is(cause, nodefile.ErrRestart) {
		return restartError{}
	}
	return cause
}

// restartProcess replaces this process with a new run of the binary, with the same arguments and the given
// environment. It passes key, which may be nil, in a pipe. It returns only on failure.
func restartProcess(env []string, key seal.Secret) error {
	if key != nil {
		// After a fatal error the node's parts are still running. Block forks, so that no child of theirs inherits
		// the pipe with the key.
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
		variable, err := keystore.HandOverInPipe(key)
		if err != nil {
			return err
		}
		env = append(env, variable)
	}
	// Try the binary's path first, so that the process keeps its name. If the file was removed, fall back to
	// /proc/self/exe.
	if path, err := os.Executable(); err == nil {
		_ = syscall.Exec(path, os.Args, env)
	}
	return fmt.Errorf("restart the node: %w", syscall.Exec("/proc/self/exe", os.Args, env))
}

// adoptChildren reaps, in the background, the children that this process had before [restartProcess]: container shims
// and the keeper process. Nothing else waits for them, so they would become zombies. It must be called before any new
// child is started, or it would reap that one too.
func adoptChildren() {
	lists, _ := filepath.Glob("/proc/self/task/*/children")
	for _, list := range lists {
		text, _ := os.ReadFile(list) // its thread may have ended
		for word := range strings.FieldsSeq(string(text)) {
			pid, _ := strconv.Atoi(word)
			if child, err := os.FindProcess(pid); err == nil && pid > 0 {
				go func() { _, _ = child.Wait() }() // ends with the child
			}
		}
	}
}
