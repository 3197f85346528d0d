package keeper

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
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

// writers returns the IDs of the running containers whose shims watch the deadline of a lease.
func writers(runDir, deadline string) (ids []string) {
	for id, state := range readStates(runDir) {
		if state == presence.Running && shim.Watches(filepath.Join(runDir, "containers", id), deadline) {
			ids = append(ids, id)
		}
	}
	return ids
}

// killAll sends SIGKILL to every process of some containers, whose cgroups are named by their IDs. A shim kills only
// the first process, and while that waits for a disk, the others run on. killAll does not wait for their end: a
// process with that signal never returns from the kernel.
func killAll(ids []string) error {
	killed := map[int]bool{}
	for again := len(ids) > 0; again; {
		again = false
		entries, err := os.ReadDir("/proc")
		if err != nil {
			return err
		}
		for _, e := range entries {
			pid, err := strconv.Atoi(e.Name())
			if err != nil || killed[pid] {
				continue
			}
			cgroups, _ := os.ReadFile(filepath.Join("/proc", e.Name(), "cgroup")) // then it has just ended
			if !slices.ContainsFunc(ids, func(id string) bool { return strings.Contains(string(cgroups), id) }) {
				continue
			}
			if err = unix.Kill(pid, unix.SIGKILL); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
			killed[pid] = true
			again = true // it may have forked meanwhile
		}
	}
	return nil
}
