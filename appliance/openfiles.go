package appliance

import (
	"fmt"
	"syscall"
)

// passOnOpenFiles gives the node's children, and so its containers, the node's own limit of open files. A service
// manager starts the node with a soft limit of 1,024. Go raises that for this process, but restores it in each child
// unless the program sets the limit itself through package syscall.
func passOnOpenFiles() error {
	// The hard limit may be a billion, and some programs allocate memory for each descriptor that they might open.
	const most = 1 << 20
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return fmt.Errorf("read the limit of open files: %w", err)
	}
	limit.Cur = min(limit.Max, most)
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return fmt.Errorf("set the limit of open files: %w", err)
	}
	return nil
}
