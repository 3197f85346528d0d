package boot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skep/appliance/boot/bootentry"
	"skep/appliance/boot/devfiles"
	"skep/net/modules"
	"skep/store/pace"
)

// The OS image has no udev, so the init process loads drivers itself. Each device has a "modalias" that identifies
// its driver. We scan /sys for the devices that exist at boot ("coldplug"), and listen to the kernel's events for
// those that appear later.

// baseModules returns the modules to load on every machine, because no device's alias triggers them. The vsock
// transport is not among them: the kernel accepts only one, and each hypervisor has its own.
func baseModules() []string {
	return []string{
		"loop", "overlay", "vfat", "nls_cp437", "nls_ascii", "nls_iso8859_1", "nls_utf8", "ext4",
		"evdev", "button", "vsock", "vsock_loopback", "qemu_fw_cfg",
	}
}

// vsockTransport returns the vsock module for hypervisors on which no device's alias triggers it.
func vsockTransport(vendor string) []string {
	switch {
	case strings.HasPrefix(vendor, "VMware"):
		return []string{"vmw_vsock_vmci_transport"}
	case strings.HasPrefix(vendor, "Microsoft"):
		if _, err := os.Stat("/sys/bus/vmbus"); err == nil { // else it is one of Microsoft's own computers
			return []string{"hv_sock"}
		}
	}
	return nil
}

// canLoadLate reports whether the module for an alias can be loaded after the node has started. CPU aliases load
// cryptography modules, whose self-tests would delay the boot by seconds on a slow machine.
func canLoadLate(alias string) bool { return strings.HasPrefix(alias, "cpu:") }

// hardware loads the drivers of devices, and waits for devices to appear.
type hardware struct {
	journal *journal
	loader  *modules.Loader
	events  events
	buttons map[string]bool // input devices that are watched
}

// loadModules loads the drivers of all devices, and from then on those of new devices.
func (hw *hardware) loadModules(ctx context.Context) error {
	dir, err := modules.Dir()
	if err != nil {
		return err
	}
	db, err := modules.Open(dir)
	if err != nil {
		return err
	}
	hw.loader = modules.NewLoader(db)
	// Listen first, so that no device is missed that appears during the coldplug.
	source, err := modules.Listen()
	if err != nil {
		return err
	}
	go hw.followDevices(ctx, source) // until the machine ends
	hw.coldplug(canLoadLate)
	vendor, _ := os.ReadFile(dmiDir + "/sys_vendor") // not every firmware names one
	return errors.Join(hw.loader.Load(baseModules()...), hw.loader.Load(vsockTransport(string(vendor))...), hw.mountEFIVars())
}

// makeDeviceFiles makes the files of the drivers that are loaded on demand, such as /dev/net/tun.
func makeDeviceFiles(context.Context) error {
	dir, err := modules.Dir()
	if err != nil {
		return err
	}
	list, err := os.ReadFile(dir + "/modules.devname")
	if err != nil {
		return err
	}
	return devfiles.MakeStatic("/dev", string(list))
}

func (hw *hardware) linkSerialPorts() {
	if err := devfiles.LinkSerialPorts("/sys", "/dev"); err != nil {
		hw.journal.log("serial ports: %v", err)
	}
}

// loadLateModules loads the modules that could wait for the node.
func (hw *hardware) loadLateModules() {
	if hw.loader != nil {
		hw.coldplug(func(string) bool { return false })
	}
	debug.FreeOSMemory()
}

// onNewDevices calls f now and whenever there is a new device, until ctx ends.
func (hw *hardware) onNewDevices(ctx context.Context, f func()) {
	for {
		next := hw.events.next()
		f()
		select {
		case <-ctx.Done():
			return
		case <-next:
		}
	}
}

// mountEFIVars mounts the UEFI variables, if the machine has UEFI firmware.
func (hw *hardware) mountEFIVars() error {
	const dir = string(bootentry.OfMachine)
	if _, err := os.Stat(dir); err != nil {
		return nil //nolint:nilerr // the firmware is a BIOS
	}
	return errors.Join(hw.loader.Load("efivarfs"), unix.Mount("efivarfs", dir, "efivarfs", restrictedFlags, ""))
}

// coldplug loads the modules of the devices that are present.
func (hw *hardware) coldplug(skip func(string) bool) {
	for alias, err := range hw.loader.Coldplug("/sys/devices", skip) {
		if errors.Is(err, os.ErrNotExist) {
			continue // the image omits drivers that a server does not need
		}
		hw.journal.log("device %.60s: %v", alias, err)
	}
}

// after calls f after a duration, unless ctx ends first.
func after(ctx context.Context, d time.Duration, f func()) {
	go func() {
		if pace.Pause(ctx, d) == nil {
			f()
		}
	}()
}

// followDevices loads the drivers of new devices, and wakes the steps that are waiting for a disk or a network
// interface.
func (hw *hardware) followDevices(ctx context.Context, source *modules.Events) {
	for {
		e, err := source.Next(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, modules.ErrMissed):
			hw.coldplug(canLoadLate)
			hw.linkSerialPorts()
			hw.events.wake()
			continue
		case err != nil:
			hw.journal.log("devices: %v", err)
			return
		}
		if e.Subsystem == "tty" {
			hw.linkSerialPorts()
		}
		if e.Action != "add" {
			continue
		}
		if e.Alias != "" && !canLoadLate(e.Alias) {
			if err := hw.loader.Load(e.Alias); err != nil && !errors.Is(err, os.ErrNotExist) {
				hw.journal.log("device %s: %v", e.Path, err)
			}
		}
		switch e.Subsystem {
		case "block", "net", "input":
			hw.events.wake()
		}
	}
}

// events wakes all waiters when there is a new device.
type events struct {
	mu      sync.Mutex
	changed chan struct{}
}

func (e *events) wake() {
	e.mu.Lock()
	defer e.mu.Unlock()
	close(e.changed)
	e.changed = make(chan struct{})
}

// next returns a channel that is closed when the next device appears.
func (e *events) next() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.changed
}

// await calls found until it returns true: at once, after each new device, and twice a
// second.
func (hw *hardware) await(ctx context.Context, timeout time.Duration, found func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		next := hw.events.next()
		if found() {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("not found after %v", timeout)
		case <-next:
		case <-time.After(500 * time.Millisecond):
		}
	}
}
