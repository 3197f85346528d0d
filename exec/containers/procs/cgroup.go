package procs

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/fscommon"
	"github.com/opencontainers/cgroups/manager"
	"github.com/opencontainers/runc/libcontainer"

	"skep/exec/containers/record"
)

// cgroupParentFile is in the run directory of a container with --cgroup-parent. Its processes
// must be found also when its record is damaged or the node is locked.
const cgroupParentFile = "cgroup-parent"

// SaveCgroupParent notes a container's own cgroup parent in its run directory, if it has one.
func (t *Table) SaveCgroupParent(r *record.Container) error {
	if r.Host.CgroupParent == "" {
		return nil
	}
	return os.WriteFile(filepath.Join(t.Dirs.RunDir(r.ID), cgroupParentFile), []byte(r.Host.CgroupParent), 0o600)
}

// Cgroup returns the path of a container's cgroup below the root of the hierarchy.
func (t *Table) Cgroup(id string) string {
	var parent string
	if c, err := t.Index.Find(id); err == nil {
		parent = c.Record().Host.CgroupParent
	} else if b, err := os.ReadFile(filepath.Join(t.Dirs.RunDir(id), cgroupParentFile)); err == nil {
		parent = string(b)
	}
	return path.Join("/", cmp.Or(parent, t.CgroupParent), id)
}

func (t *Table) cgroupManager(id string) (cgroups.Manager, error) {
	return manager.New(&cgroups.Cgroup{Path: t.Cgroup(id), Resources: &cgroups.Resources{}})
}

// Frozen reports whether a container is paused.
func (t *Table) Frozen(id string) bool {
	m, err := t.cgroupManager(id)
	if err != nil {
		return false
	}
	state, _ := m.GetFreezerState() // undefined after an error
	return state == cgroups.Frozen
}

// cgroups returns the directories of a container's cgroup, one for each hierarchy. It does
// not use the runtime's state, which may be damaged or not written yet.
func (t *Table) cgroups(id string) ([]string, error) {
	m, err := t.cgroupManager(id)
	if err != nil {
		return nil, fmt.Errorf("find cgroup: %w", err)
	}
	var dirs []string
	for _, d := range m.GetPaths() {
		if !slices.Contains(dirs, d) {
			dirs = append(dirs, d)
		}
	}
	return dirs, nil
}

// Thaw unpauses a container without the runtime's state.
func (t *Table) Thaw(id string) {
	dirs, err := t.cgroups(id)
	if err != nil {
		return
	}
	for _, d := range dirs { // each file is in one hierarchy only
		for file, text := range map[string]string{"freezer.state": "THAWED", "cgroup.freeze": "0"} {
			if f, err := os.OpenFile(filepath.Join(d, file), os.O_WRONLY, 0); err == nil {
				_, _ = f.WriteString(text) // if it fails, the processes do not end, which is reported
				f.Close()
			}
		}
	}
}

// Destroy removes a container's cgroups and the runtime's state. It may be called again.
func (t *Table) Destroy(id string) error {
	ctr, err := libcontainer.Load(t.Dirs.StateRoot(), id)
	if err == nil {
		err = ctr.Destroy()
	}
	if err != nil {
		// A creator that was killed leaves a cgroup, and state that cannot be read.
		err = errors.Join(t.removeCgroup(id), os.RemoveAll(filepath.Join(t.Dirs.StateRoot(), id)))
	}
	return err
}

func (t *Table) removeCgroup(id string) error {
	m, err := manager.New(&cgroups.Cgroup{Path: t.Cgroup(id), Resources: &cgroups.Resources{}})
	if err != nil {
		return err
	}
	if !m.Exists() {
		return nil
	}
	return m.Destroy()
}

// OOMKilled reports whether the kernel killed a process of the container because memory
// ran out. The container's cgroup must still exist.
func (t *Table) OOMKilled(id string) bool {
	ctr, err := libcontainer.Load(t.Dirs.StateRoot(), id)
	if err != nil {
		return false
	}
	st, err := ctr.State()
	if err != nil {
		return false
	}
	dir, file := st.CgroupPaths["memory"], "memory.oom_control"
	if dir == "" {
		dir, file = st.CgroupPaths[""], "memory.events"
	}
	return counters(filepath.Join(dir, file))["oom_kill"] > 0
}

// Kills returns how many processes of a container the OOM killer has killed since the container's start, and whether
// the cause was its own memory limit rather than the machine's memory. limit is 0 if it has none.
func (t *Table) Kills(id string, limit int64) (count int, atLimit bool) {
	m, err := t.cgroupManager(id)
	if err != nil {
		return 0, false
	}
	if cgroups.IsCgroup2UnifiedMode() {
		events := counters(filepath.Join(m.Path(""), "memory.events"))
		return events["oom_kill"], events["oom"] > 0
	}
	dir := m.Path("memory")
	count = counters(filepath.Join(dir, "memory.oom_control"))["oom_kill"]
	if count == 0 || limit <= 0 {
		return count, false
	}
	// Version 1 does not record the cause. A container that was never near its limit was not killed for it.
	peak, err := fscommon.GetCgroupParamInt(dir, "memory.max_usage_in_bytes")
	return count, err != nil || peak >= limit/4*3
}

// MachineKills returns how many processes the kernel has killed for memory since its start.
func MachineKills() int {
	b, _ := os.ReadFile("/proc/vmstat") // it is read every second, so the other 200 lines are not parsed
	_, rest, _ := bytes.Cut(b, []byte("\noom_kill "))
	number, _, _ := bytes.Cut(rest, []byte("\n"))
	count, _ := strconv.Atoi(string(number))
	return count
}

// counters reads a file with a name and a number in each line. One that cannot be read has none.
func counters(file string) map[string]int {
	all := map[string]int{}
	b, _ := os.ReadFile(file)
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) >= 2 {
			all[f[0]], _ = strconv.Atoi(f[1])
		}
	}
	return all
}
