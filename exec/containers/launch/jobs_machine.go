package launch

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/capability"
	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"skep/exec/runspec"
	"skep/exec/syspaths"
)

// ProbeMachine finds out what this node can do.
func ProbeMachine(cgroupParent string) runspec.Machine {
	var m runspec.Machine
	for _, c := range capability.ListKnown() {
		name := "CAP_" + strings.ToUpper(c.String())
		m.Known = append(m.Known, name)
		if on, err := capability.GetBound(c); err == nil && on {
			m.Capabilities = append(m.Capabilities, name)
		}
	}
	m.Raise = slices.Contains(m.Capabilities, "CAP_SYS_RESOURCE")
	weight := syspaths.CgroupRoot + "/blkio/blkio*.weight"
	if cgroups.IsCgroup2UnifiedMode() {
		weight = syspaths.CgroupRoot + "/*/io*.weight" // the root has no limits to look at
	} else {
		m.MemoryTuning, m.NoSoftLimit = true, ignoresSoftLimit(cgroupParent)
	}
	m.SwapLimit, m.BlockWeight = CanLimitSwap(), anyMatch(weight)
	m.CPUWeight = hasCPUWeights()
	m.ReadOnlyTrees = setsMountAttributes()
	m.AppArmor = unconfinedByAppArmor()
	m.RestrictsUserNamespaces = readSetting("/proc/sys/kernel/apparmor_restrict_unprivileged_userns") == "1"
	// The count of a processor's overheating reveals the load of other containers.
	m.Masked, _ = filepath.Glob("/sys/devices/system/cpu/cpu[0-9]*/thermal_throttle") // the pattern is well formed
	return m
}

// hasCPUWeights reports whether the node has the cgroup controller that divides processor time.
func hasCPUWeights() bool {
	if cgroups.IsCgroup2UnifiedMode() {
		return slices.Contains(strings.Fields(readSetting(syspaths.CgroupRoot+"/cgroup.controllers")), "cpu")
	}
	return anyMatch(syspaths.CgroupRoot + "/cpu/cpu.shares")
}

// unconfinedByAppArmor reports whether AppArmor is enabled and does not confine the node. A confined node may be
// forbidden to change profiles. In an LXD container it appears unconfined, but is stacked with an outer profile.
func unconfinedByAppArmor() bool {
	label := cmp.Or(readSetting("/proc/self/attr/apparmor/current"), readSetting("/proc/self/attr/current"))
	return label == "unconfined" && readSetting("/sys/kernel/security/apparmor/.stacked") == "no"
}

// readSetting returns the value in one of the kernel's files, or "" if the kernel has no such setting.
func readSetting(path string) string {
	value, _ := os.ReadFile(path)
	return strings.TrimSpace(string(value))
}

// CanLimitSwap reports whether the kernel limits the swap of containers.
func CanLimitSwap() bool {
	if cgroups.IsCgroup2UnifiedMode() {
		return anyMatch("/proc/swaps") // the root has no limits to look at
	}
	return anyMatch(syspaths.CgroupRoot + "/memory/memory.memsw.limit_in_bytes")
}

// ignoresSoftLimit tries a soft limit on an empty cgroup of version 1. New kernels still have the
// file, without an effect.
func ignoresSoftLimit(parent string) bool {
	const limit = "1073741824\n"
	dir := filepath.Join(syspaths.CgroupRoot, "memory", parent+"-probe")
	_ = os.Mkdir(dir, 0o755) // if it is missing, the write fails
	defer os.Remove(dir)
	if cgroups.WriteFile(dir, "memory.soft_limit_in_bytes", limit) != nil {
		return false
	}
	got, err := cgroups.ReadFile(dir, "memory.soft_limit_in_bytes")
	return err == nil && got != limit
}

func anyMatch(pattern string) bool {
	found, err := filepath.Glob(pattern)
	return err == nil && len(found) > 0
}

// setsMountAttributes reports whether the kernel has mount_setattr(2). It calls it with
// an invalid descriptor: EBADF means that the call exists.
func setsMountAttributes() bool {
	err := unix.MountSetattr(-1, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	return errors.Is(err, unix.EBADF)
}
