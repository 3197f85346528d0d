package boot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"skep/appliance/boot/initctl"
	"skep/store/pace"
)

const (
	watchdogTimeout = 15 // seconds
	watchdogPause   = 3 * time.Second
	// nodeSilence is how long a node that has responded before may stay unresponsive until the machine is rebooted.
	// It is generous, because a restart of the node alone takes less time, and containers keep running meanwhile.
	nodeSilence = 5 * time.Minute
)

// atomicTime is a time that several goroutines read and set.
type atomicTime struct{ v atomic.Pointer[time.Time] }

func (t *atomicTime) set(now time.Time) { t.v.Store(&now) }

func (t *atomicTime) get() time.Time {
	if p := t.v.Load(); p != nil {
		return *p
	}
	return time.Time{}
}

// feedWatchdog pings the hardware watchdog, which resets the machine if the pings stop. If [checkAlive] fails, it
// requests an orderly reboot and stops pinging, so that the reset follows if that takes too long.
func (m *machine) feedWatchdog(ctx context.Context, w *statusPoller) {
	var f *os.File
	// The driver may be loaded late. Most machines have no watchdog. The kernel's software
	// watchdog is not used for them: it would restart a virtual machine that was paused.
	err := m.hardware.await(ctx, time.Minute, func() bool {
		var err error
		f, err = os.OpenFile("/dev/watchdog", os.O_WRONLY, 0)
		return err == nil
	})
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }() // closing does not disarm the watchdog
	if err := unix.IoctlSetPointerInt(int(f.Fd()), unix.WDIOC_SETTIMEOUT, watchdogTimeout); err != nil {
		m.journal.log("watchdog: set the timeout: %v", err)
	}
	m.journal.log("watchdog: enabled; it reboots the machine if it hangs")
	for ctx.Err() == nil {
		if err := checkAlive(w.lastResponse.get(), m.shutdown.deadline.get(), initctl.RebootLocks()); err != nil {
			m.journal.log("watchdog: %v; rebooting the machine", err)
			requestShutdown(unix.SIGTERM)
			return
		}
		if err := unix.IoctlWatchdogKeepalive(int(f.Fd())); err != nil {
			m.journal.log("watchdog: %v", err)
		}
		_ = pace.Pause(ctx, watchdogPause) // the loop checks ctx
	}
}

// checkAlive returns an error if the machine seems to hang. During a shutdown the node need not respond, and deadline
// applies instead. A node that has never responded does not count as hung. rebootLocks means that autolock would lock
// the node after a reboot.
func checkAlive(lastResponse, deadline time.Time, rebootLocks bool) error {
	shutsDown := !deadline.IsZero()
	switch {
	case shutsDown && time.Now().After(deadline):
		return errors.New("the shutdown hangs")
	case rebootLocks:
		// Do not reboot. The node may only be waiting for a slow disk, whereas after a reboot it would certainly be
		// down, without its containers, until an operator unlocks it.
	case !shutsDown && !lastResponse.IsZero() && time.Since(lastResponse) > nodeSilence:
		return fmt.Errorf("the node has not responded for %v", nodeSilence)
	}
	return nil
}
