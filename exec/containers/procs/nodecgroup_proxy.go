package procs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/opencontainers/cgroups"

	"skep/exec/syspaths"
)

// proxySuffix ends the name of the cgroup of the node's HTTP proxy, a sibling of the shims'.
const proxySuffix = "-proxy"

// MoveToProxy moves a process to the cgroup of the proxy, which outlives the node's service and may use
// limit bytes of memory. parent is the cgroup that holds all containers.
func MoveToProxy(parent string, pid int, limit int64) error {
	if err := MoveToShims(parent, pid); err != nil { // for the hierarchies without the memory controller
		return err
	}
	dir, file := filepath.Join(syspaths.CgroupRoot, "memory", parent+proxySuffix), "memory.limit_in_bytes"
	if cgroups.IsCgroup2UnifiedMode() {
		dir, file = filepath.Join(syspaths.CgroupRoot, parent+proxySuffix), "memory.max"
	} else if hierarchy("memory") == "" {
		return nil // the kernel limits no memory
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("make the proxy's cgroup: %w", err)
	}
	if cgroups.IsCgroup2UnifiedMode() {
		delegateMemory(filepath.Dir(dir))
	}
	err := cgroups.WriteFile(dir, file, strconv.FormatInt(limit, 10))
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // else the kernel limits no memory
		return fmt.Errorf("limit the proxy's memory: %w", err)
	}
	return cgroups.WriteCgroupProc(dir, pid)
}

// delegateMemory gives the children of a cgroup of version 2 the memory controller.
func delegateMemory(dir string) {
	if len(dir) > len(syspaths.CgroupRoot) {
		delegateMemory(filepath.Dir(dir))
	}
	_ = cgroups.WriteFile(dir, "cgroup.subtree_control", "+memory") // without it there is no limit to write
}
