package process

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// MemoryLimit is the limit for the cgroup of a node's proxies, in bytes. It leaves room for the
	// buffers of sockets, which the kernel also counts.
	MemoryLimit = 768 << 20
	// heapLimit is the size at which the runtime does its utmost to collect garbage.
	heapLimit = 580 << 20

	// User is the user and group ID of a proxy. Distributions give it to nobody, not even to "nobody".
	User = 65521

	openFiles = 1 << 16
	// maxOutput is the most that a proxy may write about its crash.
	maxOutput = 64 << 10
)

// restrictThread prepares the thread that starts a proxy. These settings belong to a thread, so the proxy
// could not make them for all of its own. The capabilities that stay are those for [dropPrivileges].
func restrictThread() error {
	for c := uintptr(0); ; c++ {
		if c == unix.CAP_SETUID || c == unix.CAP_SETGID || c == unix.CAP_SYS_CHROOT || c == unix.CAP_SYS_RESOURCE {
			continue
		}
		err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0)
		if errors.Is(err, unix.EINVAL) { // past the last one
			return unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
		}
		if err != nil {
			return err
		}
	}
}

// fileLimit returns how many files the process may open, or 0 if the kernel does not say.
func fileLimit() int {
	var files syscall.Rlimit
	_ = syscall.Getrlimit(unix.RLIMIT_NOFILE, &files)
	return int(min(files.Cur, openFiles))
}

// dropPrivileges leaves the process without root, capabilities and files.
func dropPrivileges(root string) error {
	var files syscall.Rlimit
	if syscall.Getrlimit(unix.RLIMIT_NOFILE, &files) == nil && files.Cur < openFiles {
		_ = syscall.Setrlimit(unix.RLIMIT_NOFILE, &syscall.Rlimit{Cur: openFiles, Max: openFiles}) // a container may forbid it
	}
	return errors.Join(
		unix.Setrlimit(unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: maxOutput, Max: maxOutput}),
		unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{}),
		unix.Chroot(root), unix.Chdir("/"),
		syscall.Setgroups(nil), syscall.Setgid(User), syscall.Setuid(User), // for all threads
		unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0),
	)
}
