package saving

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"
)

// Process is the first process of a container.
type Process struct {
	Pid int
	// IsInit is set if it is known to pass signals on to its child.
	IsInit bool
	// Data has the paths in the container at which its data is mounted.
	Data []string
	// All lists the container's processes.
	All func() ([]int, error)
}

// Handles reports whether a signal would reach a program that reacts to it. It is called before the signal is sent,
// because a program may remove its handler then.
func (p Process) Handles(s syscall.Signal) bool {
	first := task(fmt.Sprintf("/proc/%d/task/%[1]d", p.Pid))
	// The masks of a process that waits for signals do not show which ones. That is how tini and dumb-init work.
	waits := first.syscall() == unix.SYS_RT_SIGTIMEDWAIT
	if children := strings.Fields(first.read("children")); len(children) > 0 && (p.IsInit || waits) {
		// The child is no PID 1, so the signal ends it unless it has other plans.
		return !task("/proc/"+children[0]).hasSignal("SigIgn", s)
	}
	// The kernel drops every other signal to PID 1. A blocked one is taken by another thread, as in MySQL.
	return waits || first.hasSignal("SigCgt", s) || first.hasSignal("SigBlk", s)
}

// Watch begins to watch the container's data. end reports whether the container has written to it since, or is still
// flushing files, and must be called once.
func (p Process) Watch() (end func() (wrote bool), _ error) {
	group, err := unix.FanotifyInit(unix.FAN_CLASS_NOTIF|unix.FAN_CLOEXEC, unix.O_RDONLY)
	if err != nil {
		return nil, fmt.Errorf("watch writes with fanotify: %w", err)
	}
	for _, path := range p.Data {
		// The mark is on the container's own mount, so others that write to the same volume do not count. A mount
		// that cannot be marked has gone with the process, or is one of /proc, which has no data.
		if inside, err := securejoin.SecureJoin(fmt.Sprintf("/proc/%d/root", p.Pid), path); err == nil {
			_ = unix.FanotifyMark(group, unix.FAN_MARK_ADD|unix.FAN_MARK_MOUNT, unix.FAN_MODIFY, unix.AT_FDCWD, inside)
		}
	}
	return func() bool {
		defer unix.Close(group)
		// The events are not read, because that would open their files.
		queued, err := unix.IoctlGetInt(group, unix.TIOCINQ)
		return err == nil && queued > 0 || p.isFlushing()
	}, nil
}

// isFlushing reports whether a thread waits for a disk to take its writes. One such call can last for minutes, and
// causes no event meanwhile.
func (p Process) isFlushing() bool {
	flushes := []int{
		unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_MSYNC, unix.SYS_SYNC, unix.SYS_SYNCFS, unix.SYS_SYNC_FILE_RANGE,
		unix.SYS_WRITE, unix.SYS_WRITEV, unix.SYS_PWRITE64, unix.SYS_PWRITEV,
	}
	pids, _ := p.All() // they have ended if this fails
	for _, pid := range pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
		for _, dir := range threads {
			if t := task(dir); strings.HasPrefix(t.status("State"), "D") && slices.Contains(flushes, t.syscall()) {
				return true
			}
		}
	}
	return false
}

// task is the directory of a thread in /proc. Everything about one that has ended is empty.
type task string

func (t task) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(string(t), name))
	return string(text)
}

// status returns a field of the file status.
func (t task) status(field string) string {
	for line := range strings.Lines(t.read("status")) {
		if value, ok := strings.CutPrefix(line, field+":"); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

func (t task) hasSignal(field string, s syscall.Signal) bool {
	mask, err := strconv.ParseUint(t.status(field), 16, 64)
	return err == nil && mask&(1<<(s-1)) != 0
}

// syscall returns the number of the system call in which the thread sleeps, or -1.
func (t task) syscall() int {
	first, _, _ := strings.Cut(t.read("syscall"), " ")
	number, err := strconv.Atoi(first)
	if err != nil {
		return -1
	}
	return number
}
