package procs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"skep/exec/syspaths"
)

// shimsSuffix ends the name of the shims' cgroup, which is a sibling of the containers'
// parent. A service manager that stops or restarts the node kills all processes in the
// node's cgroup (systemd: KillMode=control-group), and shims must live as long as their
// containers.
const shimsSuffix = "-shims"

// ShimsCgroup is the cgroup of shims in one hierarchy (to) and that of this process (from).
type ShimsCgroup struct{ from, to string }

// shimCgroups makes the shims' cgroup in every hierarchy that a service manager uses, or in
// which a limit of the service would count the shims. Where this process is in the root,
// shims may stay there.
func shimCgroups(parent string) (list []ShimsCgroup, err error) {
	own, err := ownCgroups()
	if err != nil {
		return nil, fmt.Errorf("find own cgroup: %w", err)
	}
	for _, group := range own {
		if group.Path == "/" {
			continue
		}
		mount := hierarchy(strings.Join(group.Controllers, ","))
		if mount == "" {
			continue
		}
		x := ShimsCgroup{from: filepath.Join(mount, group.Path), to: filepath.Join(mount, parent+shimsSuffix)}
		if err := os.MkdirAll(x.to, 0o755); err != nil {
			return nil, fmt.Errorf("make the shims' cgroup: %w", err)
		}
		list = append(list, x)
	}
	return list, nil
}

// hierarchy returns where the hierarchy with these controllers is mounted. It is empty if
// shims may stay in this process's cgroup there.
func hierarchy(controllers string) string {
	names := strings.Split(controllers, ",")
	dirs := []string{filepath.Join(syspaths.CgroupRoot, controllers)}
	switch {
	case controllers == "": // version 2, alone or beside version 1
		dirs = []string{syspaths.CgroupRoot, filepath.Join(syspaths.CgroupRoot, "unified")}
	case controllers == "name=systemd":
		dirs = []string{filepath.Join(syspaths.CgroupRoot, "systemd")}
	case !slices.Contains(names, "memory") && !slices.Contains(names, "pids"):
		return ""
	}
	for _, d := range dirs {
		if _, err := os.Stat(filepath.Join(d, "cgroup.procs")); err == nil {
			return d
		}
	}
	return ""
}

// add moves a process to the shims' cgroup.
func (x ShimsCgroup) add(pid string) error {
	err := os.WriteFile(filepath.Join(x.to, "cgroup.procs"), []byte(pid), 0)
	if err != nil && !errors.Is(err, unix.ESRCH) { // it ended
		return fmt.Errorf("move shim %s out of the node's cgroup: %w", pid, err)
	}
	return nil
}

// FindShims makes the shims' cgroups, and moves shims there that an earlier run left in the
// cgroup of this process. bin has the programs that this node's shims run from.
func FindShims(parent, bin string) ([]ShimsCgroup, error) {
	list, err := shimCgroups(parent)
	if err != nil {
		return nil, err
	}
	for _, x := range list {
		procs, err := os.ReadFile(filepath.Join(x.from, "cgroup.procs"))
		if errors.Is(err, fs.ErrNotExist) {
			continue // the mount shows another part of the hierarchy
		}
		if err != nil {
			return nil, fmt.Errorf("find shims in the node's cgroup: %w", err)
		}
		for pid := range strings.FieldsSeq(string(procs)) {
			exe, _ := os.Readlink("/proc/" + pid + "/exe") // empty if it has ended
			if !strings.HasPrefix(exe, bin+"/") {
				continue
			}
			if err := x.add(pid); err != nil {
				return nil, err
			}
		}
	}
	return list, nil
}

// MoveToShims moves a process to the cgroup of the shims, so that it outlives the node's
// service. parent is the cgroup that holds all containers.
func MoveToShims(parent string, pid int) error {
	list, err := shimCgroups(parent)
	for _, x := range list {
		err = errors.Join(err, x.add(fmt.Sprint(pid)))
	}
	return err
}

// Add moves a process to the shims' cgroup.
func (x ShimsCgroup) Add(pid int) error { return x.add(strconv.Itoa(pid)) }

// ownCgroups returns the cgroups of this process, one for each hierarchy.
func ownCgroups() ([]procfs.Cgroup, error) {
	self, err := procfs.Self()
	if err != nil {
		return nil, err
	}
	return self.Cgroups()
}
