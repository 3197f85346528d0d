package keeper

import (
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/shim"
	"skep/net/presence"
)

// statesTime is how long the states of containers are not read again, however many nodes ask.
const statesTime = 250 * time.Millisecond

// containers finds the states of containers in the files of their shims.
type containers struct {
	runDir string

	mu   sync.Mutex
	last map[string]presence.State // guarded by mu; it is replaced, not changed
	read time.Time                 // guarded by mu
}

func (c *containers) states() map[string]presence.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.read) > statesTime {
		c.last, c.read = readStates(c.runDir), time.Now()
	}
	return c.last
}

func (c *containers) anyRuns() bool { return anyRuns(c.states()) }

func anyRuns(states map[string]presence.State) bool {
	for _, s := range states {
		if s == presence.Running {
			return true
		}
	}
	return false
}

func readStates(runDir string) map[string]presence.State {
	states := map[string]presence.State{}
	entries, _ := os.ReadDir(filepath.Join(runDir, "containers")) // it is missing after a reboot
	for _, e := range entries {
		dir := filepath.Join(runDir, "containers", e.Name())
		if exit, err := shim.ReadExit(dir); err == nil {
			states[e.Name()] = presence.State(uint8(exit.Code))
		} else if pid, err := shim.ReadPID(dir); err == nil && unix.Kill(pid, 0) == nil {
			states[e.Name()] = presence.Running
		}
	}
	return states
}

// Running returns the IDs of the node's running containers. It needs no process of the node.
func Running(runDir string) (ids []string) {
	for id, state := range readStates(runDir) {
		if state == presence.Running {
			ids = append(ids, id)
		}
	}
	return ids
}
