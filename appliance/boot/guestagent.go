package boot

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"skep/appliance/boot/blockdev"
	"skep/appliance/boot/guestagent"
)

// serveGuestAgent runs a QEMU guest agent, if the hypervisor provides a virtio port for one. Through it, Proxmox and
// libvirt read the machine's addresses, shut it down, and freeze its file systems for snapshots.
func (m *machine) serveGuestAgent(ctx context.Context) {
	if _, err := os.Stat("/sys/class/virtio-ports"); err != nil {
		return
	}
	var device string
	// The host names the port a moment after the driver is loaded.
	if m.hardware.await(ctx, 30*time.Second, func() (ok bool) { device, ok = guestagent.Find(); return ok }) != nil {
		return
	}
	agent := guestagent.Agent{
		Interfaces: m.net.network.Interfaces, Version: m.version, Mounts: dataMounts, Trim: blockdev.Trim,
		SetTime:  func(t time.Time) error { return errors.Join(setClock(t), setRTC(t.UTC())) },
		PowerOff: func() { requestShutdown(unix.SIGPWR) }, Reboot: func() { requestShutdown(unix.SIGTERM) },
	}
	if err := agent.Run(ctx, device); err != nil {
		m.journal.log("%v", err)
	}
}
