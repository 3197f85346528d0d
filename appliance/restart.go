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

// restartInterval is the least time between two starts of a node that keeps failing, as in the systemd unit.
const restartInterval = 2 * time.Second

// unlockKey returns the key that the next process needs, or nil.
func (n *node) unlockKey() seal.Secret {
	if n.member.keys == nil {
		return n.handed
	}
	return n.member.keys.UnlockKey()
}

// exitToSupervisor returns the error with which a node on the OS image exits. The first process
// then starts it again. key may be nil.
func exitToSupervisor(cause error, key seal.Secret) error {
	if key != nil {
		if err := keystore.HandOverInFile(initctl.Dir, key); err != nil {
			return errors.Join(cause, err)
		}
	}
	if errors.Is(cause, nodefile.ErrRestart) {
		return restarting{}
	}
	return cause
}

// restartProcess runs this program again, with its arguments and the given environment. It returns only if
// that fails. key may be nil.
func restartProcess(env []string, key seal.Secret) error {
	if key != nil {
		// After a fatal error the node's parts still run. No child of theirs may inherit the pipe.
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
		variable, err := keystore.HandOverInPipe(key)
		if err != nil {
			return err
		}
		env = append(env, variable)
	}
	// By its path the process keeps its name. The file may have been removed.
	if path, err := os.Executable(); err == nil {
		_ = syscall.Exec(path, os.Args, env)
	}
	return fmt.Errorf("restart the node: %w", syscall.Exec("/proc/self/exe", os.Args, env))
}

// adoptChildren waits in the background for the children that the process had before [restartProcess]: shims
// and the keeper. They would otherwise stay as zombies. It has to come before any new child.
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
