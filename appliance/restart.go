package appliance

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// restartProcess runs this program again, with its arguments and the given environment. It returns only if
// that fails.
func restartProcess(env []string) error {
	// By its path the process keeps its name. The file may have been removed.
	if path, err := os.Executable(); err == nil {
		_ = syscall.Exec(path, os.Args, env)
	}
	return fmt.Errorf("start the node again: %w", syscall.Exec("/proc/self/exe", os.Args, env))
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
