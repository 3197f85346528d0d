package procs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"skep/exec/containers/record"
	"skep/store/errkind"
)

// Table finds the processes of containers by container ID.
type Table struct {
	Dirs record.Dirs
	// CgroupParent holds the cgroups of containers that name no parent of their own.
	CgroupParent string
	Index        record.Index
	Logger       *slog.Logger
}

// AwaitEnd waits until a container has no process, for grace at most. A negative
// grace has no end.
func (t *Table) AwaitEnd(ctx context.Context, id string, grace time.Duration) {
	if grace >= 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, grace)
		defer cancel()
	}
	tick := time.NewTicker(killPoll)
	defer tick.Stop()
	for {
		if pids, err := t.List(id); err != nil || len(pids) == 0 {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// KillGrace is how long the kernel may take to end a killed process.
const KillGrace = 30 * time.Second

// killPoll is the interval of checks whether killed processes have ended.
const killPoll = 20 * time.Millisecond

// List returns the IDs of all processes in a container's cgroup.
func (t *Table) List(id string) ([]int, error) { return t.processesUntil(id, 0) }

// processesUntil is processes, but reads no further hierarchy when one has pid.
func (t *Table) processesUntil(id string, pid int) ([]int, error) {
	dirs, err := t.cgroups(id)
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

// Kill kills all processes in a container's cgroup and returns when they have ended.
func (t *Table) Kill(ctx context.Context, id string) error {
	tick := time.NewTicker(killPoll)
	defer tick.Stop()
	for end := time.Now().Add(KillGrace); ; {
		pids, err := t.List(id)
		if err != nil || len(pids) == 0 {
			return err
		}
		t.Thaw(id) // a frozen process does not end
		for _, pid := range pids {
			if pid <= 0 {
				continue // it is in another PID namespace, and kill(0) would end the node's own process group
			}
			if err := unix.Kill(pid, unix.SIGKILL); err != nil && !errors.Is(err, unix.ESRCH) {
				return fmt.Errorf("kill process %d: %w", pid, err)
			}
		}
		if time.Now().After(end) {
			return fmt.Errorf("processes did not exit within %v after SIGKILL: %s", KillGrace, Describe(pids))
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Signal sends a signal to a process if it belongs to the container's cgroup. Signal
// 0 only checks that.
func (t *Table) Signal(id string, pid int, s syscall.Signal) error {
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
	pids, err := t.processesUntil(id, pid)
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

// Describe returns the names of processes, their states, and the kernel functions in which
// they wait. It reads the file status itself: procfs has a state only as a letter, without its words.
func Describe(pids []int) string {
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

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}
