package containers

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/manager"
	"golang.org/x/sys/unix"
)

// killPoll is the interval of checks whether killed processes have ended.
const killPoll = 20 * time.Millisecond

func (e *Engine) cgroupManager(id string) (cgroups.Manager, error) {
	return manager.New(&cgroups.Cgroup{Path: e.cgroup(id), Resources: &cgroups.Resources{}})
}

// frozen reports whether a container is paused.
func (e *Engine) frozen(id string) bool {
	m, err := e.cgroupManager(id)
	if err != nil {
		return false
	}
	state, _ := m.GetFreezerState() // undefined after an error
	return state == cgroups.Frozen
}

// cgroups returns the directories of a container's cgroup, one for each hierarchy. It does
// not use the runtime's state, which may be damaged or not written yet.
func (e *Engine) cgroups(id string) ([]string, error) {
	m, err := e.cgroupManager(id)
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

// processes returns the IDs of all processes in a container's cgroup.
func (e *Engine) processes(id string) ([]int, error) { return e.processesUntil(id, 0) }

// processesUntil is processes, but reads no further hierarchy when one has pid.
func (e *Engine) processesUntil(id string, pid int) ([]int, error) {
	dirs, err := e.cgroups(id)
	if err != nil {
		return nil, err
	}
	var all []int
	for _, d := range dirs {
		pids, err := cgroups.GetAllPids(d)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ENODEV) {
			return nil, fmt.Errorf("list processes: %w", err)
		}
		if all = append(all, pids...); pid > 0 && slices.Contains(pids, pid) {
			break
		}
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// kill kills all processes in a container's cgroup and returns when they have ended.
func (e *Engine) kill(ctx context.Context, id string) error {
	tick := time.NewTicker(killPoll)
	defer tick.Stop()
	for end := time.Now().Add(killGrace); ; {
		pids, err := e.processes(id)
		if err != nil || len(pids) == 0 {
			return err
		}
		e.thawCgroup(id) // a frozen process does not end
		for _, pid := range pids {
			if err := unix.Kill(pid, unix.SIGKILL); err != nil && !errors.Is(err, unix.ESRCH) {
				return fmt.Errorf("kill process %d: %w", pid, err)
			}
		}
		if time.Now().After(end) {
			return fmt.Errorf("killed, and not ended in %v: %s", killGrace, describe(pids))
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (e *Engine) thawCgroup(id string) {
	dirs, err := e.cgroups(id)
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

// signalProcess sends a signal to a process if it belongs to the container's cgroup. Signal
// 0 only checks that.
func (e *Engine) signalProcess(id string, pid int, s syscall.Signal) error {
	if pid <= 0 {
		return os.ErrProcessDone
	}
	fd, err := unix.PidfdOpen(pid, 0)
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EINVAL) {
		return os.ErrProcessDone
	}
	if err != nil {
		return fmt.Errorf("open process %d: %w", pid, err)
	}
	defer unix.Close(fd)
	pids, err := e.processesUntil(id, pid)
	if err != nil {
		return err
	}
	if !slices.Contains(pids, pid) {
		return os.ErrProcessDone
	}
	if err := unix.PidfdSendSignal(fd, s, nil, 0); errors.Is(err, unix.ESRCH) {
		return os.ErrProcessDone
	} else if err != nil {
		return fmt.Errorf("signal process %d: %w", pid, err)
	}
	return nil
}

// describe returns the names of processes, their states, and the kernel functions in which
// they wait.
func describe(pids []int) string {
	var list []string
	for _, pid := range pids[:min(len(pids), 5)] {
		dir := fmt.Sprintf("/proc/%d/", pid)
		state := "gone"
		if b, err := os.ReadFile(dir + "status"); err == nil {
			for line := range strings.Lines(string(b)) {
				if rest, ok := strings.CutPrefix(line, "State:"); ok {
					state = strings.TrimSpace(rest)
				}
			}
		}
		comm, _ := os.ReadFile(dir + "comm") // empty if it is gone
		where, _ := os.ReadFile(dir + "wchan")
		list = append(list, strings.TrimSpace(fmt.Sprintf("process %d (%s) is %s %s", pid, strings.TrimSpace(string(comm)), state, where)))
	}
	return strings.Join(list, ", ")
}
