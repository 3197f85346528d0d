package procs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"skep/exec/syspaths"
)

// RemoveParent removes the parent of the containers' cgroups if it is empty. The next
// container makes it again.
func RemoveParent(parent string) {
	dirs := []string{filepath.Join(syspaths.CgroupRoot, parent), filepath.Join(syspaths.CgroupRoot, parent+shimsSuffix), filepath.Join(syspaths.CgroupRoot, parent+proxySuffix)}
	if entries, err := os.ReadDir(syspaths.CgroupRoot); err == nil {
		for _, d := range entries {
			dir := filepath.Join(syspaths.CgroupRoot, d.Name(), parent)
			dirs = append(dirs, dir, dir+shimsSuffix, dir+proxySuffix)
		}
	}
	for _, d := range dirs {
		_ = unix.Rmdir(d) // most are not there, and one in use stays
	}
}

// PrepareParent moves all processes out of the cgroups above the containers' own,
// to the cgroup "<parent>-node".
//
// In cgroup version 2 a cgroup either has processes, or children with controllers such as
// memory. One that has processes when the first container starts becomes threaded, and
// never again takes a memory limit. Only the root of the whole hierarchy is exempt; what a
// node in a container sees as the root is not that one.
func PrepareParent(parent string) error {
	if !cgroups.IsCgroup2UnifiedMode() {
		return nil
	}
	dir := syspaths.CgroupRoot
	for _, elem := range append([]string{""}, strings.Split(strings.Trim(parent, "/"), "/")...) {
		dir = filepath.Join(dir, elem)
		// The root of the hierarchy has no such file, and needs nothing.
		if _, err := os.Stat(filepath.Join(dir, "cgroup.type")); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := vacate(dir, filepath.Join(syspaths.CgroupRoot, parent)+"-node"); err != nil {
			return fmt.Errorf("move processes out of cgroup %s: %w", dir, err)
		}
	}
	return nil
}

// vacate moves all processes from one cgroup to another.
func vacate(from, to string) error {
	// A process that forks meanwhile needs another round.
	for range 10 {
		list, err := os.ReadFile(filepath.Join(from, "cgroup.procs"))
		if err != nil || len(list) == 0 {
			return err
		}
		if err := os.MkdirAll(to, 0o755); err != nil {
			return err
		}
		for pid := range strings.FieldsSeq(string(list)) {
			if pid == "0" {
				return errors.New("the cgroup has processes from another PID namespace")
			}
			err := os.WriteFile(filepath.Join(to, "cgroup.procs"), []byte(pid), 0)
			if err != nil && !errors.Is(err, unix.ESRCH) { // it ended
				return err
			}
		}
	}
	return errors.New("processes in the cgroup fork faster than they can be moved")
}
