package hostos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"skep/appliance/boot/initctl"
	"skep/appliance/boot/upgrade"
	"skep/appliance/nodefile"
	"skep/store/pace"
)

// On the OS image, Skep is responsible for the whole machine. This file has the node's small queries about it: the
// age of the kernel, whether the clock is set, changes of the host name, and the network cards.

const (
	// clockTimeout is how long a new swarm waits for a time server that does not answer.
	clockTimeout = 20 * time.Second
	// nameInterval is how often the node looks whether the machine has another name.
	nameInterval = 2 * time.Second
)

// KernelDate returns when the kernel of the OS image was released. It is zero on other systems.
func KernelDate() time.Time {
	var u unix.Utsname
	if !upgrade.OnImage() || unix.Uname(&u) != nil {
		return time.Time{}
	}
	return dateIn(unix.ByteSliceToString(u.Version[:]))
}

// Debian's kernels call themselves "#1 SMP PREEMPT_DYNAMIC Debian 6.12.122-1 (2026-12-15)".
var datePattern = regexp.MustCompile(`\d{4}-\d\d-\d\d`)

func dateIn(version string) time.Time {
	date, _ := time.Parse(time.DateOnly, datePattern.FindString(version)) // without a date, the result is zero
	return date
}

// AwaitClock waits until the OS image has set its clock, if it has a time server. A swarm that is
// founded at a wrong time has certificates that are not valid once the clock is right. If no server
// answers, the swarm is founded all the same, and status shows the problem of the clock.
func AwaitClock(ctx context.Context) {
	if !upgrade.OnImage() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	for initctl.Send(ctx, initctl.Socket, initctl.Request{SetClock: true}) != nil {
		if pace.Pause(ctx, time.Second) != nil {
			return
		}
	}
}

// FollowName watches the machine's host name, which can change when DHCP answers late. Once it differs from name,
// which the node read at its start, FollowName returns [nodefile.ErrRestart], so that the node's process restarts
// with the new name. Containers run on, and the node stays unlocked.
func FollowName(ctx context.Context, name string) error {
	for pace.Pause(ctx, nameInterval) == nil {
		if now, err := os.Hostname(); err == nil && now != name {
			return fmt.Errorf("the host name has changed to %s: %w", now, nodefile.ErrRestart)
		}
	}
	return nil
}

// network counts the machine's network cards, so that an update that loses a driver is rolled back. root is where
// sysfs is mounted.
func network(root string) (n upgrade.Network) {
	devices, _ := filepath.Glob(root + "/class/net/*/device") // the patterns are valid
	for _, device := range devices {
		card := filepath.Dir(device)
		if _, err := os.Stat(card + "/master/device"); err == nil {
			continue // a virtual function, which the hypervisor may take away while the card in front of it works
		}
		if carrier, _ := os.ReadFile(card + "/carrier"); string(carrier) == "1\n" {
			n.Connected++
		}
	}
	// The PCI class shows an Ethernet card even if it has no driver.
	const ethernet = "0x0200"
	classes, _ := filepath.Glob(root + "/bus/pci/devices/*/class")
	for _, file := range classes {
		class, _ := os.ReadFile(file) // the device may be gone
		n.Hardware = n.Hardware || strings.HasPrefix(string(class), ethernet)
	}
	return n
}
