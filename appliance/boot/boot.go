// Package boot is the first process (PID 1) of the OS image. It prepares the machine
// (mounts, modules, disk, network), runs the node as its child, and shuts the machine
// down.
//
// It is a small supervisor. It never serves the API, opens the store or runs a
// container: these can fail, and then only the child ends, and is started again.
//
// The boot is the list of steps in machine.go. What a step finds out is a field of
// a part of machine, for the steps after it. A step that fails is shown on the screen; only a
// vital one restarts the machine.
//
// # Rules
//
// A wrong node file never keeps a machine from starting: the last good one is used, or
// the node waits for an operator, and the console shows the problem with its line. The node
// sends changes of the file to this process (package initctl).
//
// A data partition is formatted only if it is empty and was never used (layout.go).
//
// Once the node has started, one goroutine waits for all children, so nothing may use
// os/exec's Wait. A node that ends is restarted after 1 s, later up to 30 s. Its last 500
// lines are kept in /var/lib/skep-os/crash, outside of the data directory, which skep reset
// removes.
//
// PID 1 owns /run/docker.sock and passes it to the node: containers that mount it keep
// the same socket, and requests wait while the node restarts. SIGTERM and SIGINT restart
// the machine; SIGPWR, SIGUSR1 and SIGUSR2 power it off. There are no default time
// servers, because public ones ask that of products.
package boot

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skep/net/modules"
)

// Main runs this process if it is the OS image's first process, or the modprobe, poweroff
// or reboot that the kernel starts. Otherwise it returns false at once.
func Main(ctx context.Context, version string) (code int, taken bool) {
	switch {
	case filepath.Base(os.Args[0]) == "modprobe":
		if err := modules.Modprobe(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1, true
		}
		return 0, true
	// Hyper-V and Xen end a machine by these two, and so does the kernel when it is too hot. If they
	// fail, the kernel does it at once.
	case os.Args[0] == "/sbin/poweroff":
		return askFirst(powerOff, unix.SIGPWR), true
	case os.Args[0] == "/sbin/reboot":
		return askFirst(reboot, unix.SIGTERM), true
	case isFirst():
		run(ctx, version)
		return 1, true
	}
	return 0, false
}

// isFirst reports whether the kernel started this process from the initramfs. There
// /proc is not mounted yet, unlike for the first process of a container.
func isFirst() bool {
	if os.Getpid() != 1 || os.Args[0] != "/init" {
		return false
	}
	_, err := os.Stat("/proc/self")
	return os.IsNotExist(err)
}
