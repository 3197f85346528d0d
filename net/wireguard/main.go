package wireguard

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
	wg "golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/tun"

	"skep/store/tunnel"
)

// If the kernel has no WireGuard, the node starts its own program again to run wireguard-go, the implementation in user
// space (start.go). This file is that child process.

const (
	// portVariable marks the process of wireguard-go, and has its UDP port.
	portVariable = "_SKEP_WIREGUARD"
	// The file descriptors that the process inherits: the TUN device, the control socket, and a pipe. It writes ready or
	// an error to the pipe, and closes it.
	tunFile, controlFile, reportFile = 3, 4, 5
	ready                            = "ready"
	// user is its user and group ID, which is next to that of the proxy.
	user = 65520
)

// Main runs wireguard-go until its device is deleted, and returns the exit code. If the process was not started for
// that, it returns at once with taken false.
func Main() (code int, taken bool) {
	port := os.Getenv(portVariable)
	if port == "" {
		return 0, false
	}
	report := os.NewFile(reportFile, "report")
	dev, control, err := open(port)
	if err != nil {
		fmt.Fprint(report, err)
		return 1, true
	}
	fmt.Fprint(report, ready)
	_ = report.Close()
	go func() { // all goroutines end with the process
		for {
			c, err := control.Accept()
			if err != nil {
				dev.Close() // the node starts another
				return
			}
			go dev.IpcHandle(c)
		}
	}()
	<-dev.Wait()
	return 0, true
}

// tunDevice is the TUN device as wireguard-go gets it.
type tunDevice struct{ tun.Device }

// MTU returns the fixed MTU. The library cannot look it up, because the device is in another namespace than the process.
func (tunDevice) MTU() (int, error) { return tunnel.MTU, nil }

// Read returns all packets that are waiting, and not only the first. The kernel hands over a TCP stream in batches, but
// VXLAN one packet at a time, and each result of Read costs a pass through wireguard-go's workers and a system call to
// send it.
func (d tunDevice) Read(buffers [][]byte, sizes []int, offset int) (n int, err error) {
	waiting := []unix.PollFd{{Fd: tunFile, Events: unix.POLLIN}}
	for {
		more, readErr := d.Device.Read(buffers[n:], sizes[n:], offset)
		n += more
		hasRoom := n < len(buffers)/2 // the next read may return a batch of 52 packets
		if readErr != nil || !hasRoom {
			return n, readErr
		}
		if count, _ := unix.Poll(waiting, 0); count != 1 {
			return n, nil
		}
	}
}

// open starts wireguard-go on the inherited files, and then drops the process's privileges. The port is bound as root,
// because only root may give the socket large buffers. The device has no key yet, so it drops every packet that arrives
// while the process is still root.
func open(port string) (*wg.Device, net.Listener, error) {
	file := os.NewFile(controlFile, "control")
	defer file.Close()
	control, err := net.FileListener(file)
	if err != nil {
		return nil, nil, err
	}
	t, _, err := tun.CreateUnmonitoredTUNFromFD(tunFile)
	if err != nil {
		return nil, nil, err
	}
	dev := wg.NewDevice(tunDevice{t}, newBind(), wg.NewLogger(wg.LogLevelSilent, ""))
	if err = errors.Join(dev.IpcSet("listen_port="+port+"\n"), dev.Up()); err != nil {
		return nil, nil, err
	}
	if err = dropPrivileges(); err != nil {
		return nil, nil, fmt.Errorf("drop privileges: %w", err)
	}
	// Listen again, because SO_PEERCRED names the last process that did. killListener finds this process that way.
	return dev, control, unix.Listen(controlFile, 16)
}

// dropPrivileges gives up root and all capabilities. It also makes a deleted, empty directory the process's root, so
// that it can open no file.
func dropPrivileges() error {
	root, err := os.MkdirTemp(socketDir, "empty")
	if err != nil {
		return err
	}
	return errors.Join(
		unix.Chdir(root), os.Remove(root), unix.Chroot("."),
		syscall.Setgroups(nil), syscall.Setgid(user), syscall.Setuid(user), // for all threads
		unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0),
	)
}
