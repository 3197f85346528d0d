package leasekeeper

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"skep/appliance/keeper"
	"skep/exec/shim"
)

// writers returns the IDs of the running containers whose shims watch the deadline of a lease.
func writers(runDir, deadline string) (ids []string) {
	for _, id := range keeper.Running(runDir) {
		if shim.Watches(filepath.Join(runDir, "containers", id), deadline) {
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
