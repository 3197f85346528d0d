package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const cgroupRoot = "/sys/fs/cgroup"

func isV2Mounted() bool {
	_, err := os.Stat(cgroupRoot + "/cgroup.controllers")
	return err == nil
}

// cgroupParents returns the directories in which the machines get their cgroups, one for each hierarchy.
func cgroupParents() ([]string, error) {
	// With cgroup v2, children of our own cgroup could have no controllers, because it has processes.
	if isV2Mounted() {
		return []string{cgroupRoot}, nil
	}
	return unshareCgroups() // cgroup v1, or a chroot in which none are mounted
}

// unshareCgroups makes this thread's cgroups the root of a new cgroup namespace. It mounts them
// in a new /sys, and returns the mount points.
func unshareCgroups() ([]string, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	// A v2 host may have a few v1 hierarchies, such as a VPN's net_cls. Containers on v1 need "devices".
	useV2 := isV2Mounted() || !strings.Contains(string(own), ":devices:")

	_ = unix.Unmount("/sys", unix.MNT_DETACH) // a chroot may have none
	if err = errors.Join(unix.Unshare(unix.CLONE_NEWCGROUP), mount("sysfs", "/sys", "")); err != nil {
		return nil, err
	}
	if useV2 {
		return []string{cgroupRoot}, mount("cgroup2", cgroupRoot, "")
	}
	var dirs []string
	err = mount("tmpfs", cgroupRoot, "mode=755")
	for line := range strings.Lines(string(own)) {
		controllers := strings.Split(line, ":")[1]
		if controllers == "" || strings.HasPrefix(controllers, "name=") {
			continue // only the service manager uses these
		}
		dir := filepath.Join(cgroupRoot, controllers)
		dirs = append(dirs, dir)
		err = errors.Join(err, mount("cgroup", dir, controllers))
		for name := range strings.SplitSeq(controllers, ",") {
			if name != controllers {
				err = errors.Join(err, os.Symlink(controllers, filepath.Join(cgroupRoot, name)))
			}
		}
	}
	return dirs, err
}

// enterCgroup creates a cgroup, and moves this process into it.
func enterCgroup(dir string) error {
	err := os.Mkdir(dir, 0o755)
	// A new v1 cpuset accepts no process until it has CPUs and memory nodes.
	if parent := filepath.Dir(dir); strings.Contains(parent, "cpuset") {
		for _, file := range []string{"/cpuset.cpus", "/cpuset.mems"} {
			all, readErr := os.ReadFile(parent + file)
			err = errors.Join(err, readErr, os.WriteFile(dir+file, all, 0))
		}
	}
	return errors.Join(err, os.WriteFile(dir+"/cgroup.procs", []byte("0"), 0))
}

// removeCgroup removes a cgroup and its descendants. It fails while they have processes.
func removeCgroup(top string) (err error) {
	var dirs []string
	_ = filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			dirs = append(dirs, path)
		}
		return nil
	})
	for _, dir := range slices.Backward(dirs) {
		// With v1, a paused container survives SIGKILL until it is thawed. Only the freezer has this file.
		_ = os.WriteFile(dir+"/freezer.state", []byte("THAWED"), 0)
		err = unix.Rmdir(dir) // top comes last, and fails if any descendant is left
	}
	if err != nil {
		return fmt.Errorf("remove cgroup %s: %w", top, err)
	}
	return nil
}
