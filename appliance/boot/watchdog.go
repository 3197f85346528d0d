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
	watchdogTimeout = 15
	watchdogPause   = 3 * time.Second
	// nodeSilence is how long a node that worked may not answer until the machine is
	// restarted. It is long, because a node that is started again needs less, and
	// containers run on meanwhile.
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

// feedWatchdog keeps the hardware watchdog from restarting the machine, as long as this
// process runs and [checkAlive] agrees.
func (m *machine) feedWatchdog(ctx context.Context, w *watcher) {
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
	defer func() { _ = f.Close() }() // the watchdog runs on
	if err := unix.IoctlSetPointerInt(int(f.Fd()), unix.WDIOC_SETTIMEOUT, watchdogTimeout); err != nil {
		m.journal.log("watchdog: set the timeout: %v", err)
	}
	m.journal.log("watchdog: enabled; it reboots the machine if it hangs")
	for ctx.Err() == nil {
		if err := checkAlive(w.answered.get(), m.ending.endBy.get(), initctl.RebootLocks()); err != nil {
			m.journal.log("watchdog: %v; rebooting the machine", err)
			requestEnd(unix.SIGTERM)
			return
		}
		if err := unix.IoctlWatchdogKeepalive(int(f.Fd())); err != nil {
			m.journal.log("watchdog: %v", err)
		}
		_ = pace.Pause(ctx, watchdogPause) // the loop checks ctx
	}
}

// checkAlive returns an error if the machine hangs. During a shutdown the node need not answer, and the
// deadline endBy counts instead. A node that has never answered is left alone.
func checkAlive(answered, endBy time.Time, rebootLocks bool) error {
	shutsDown := !endBy.IsZero()
	switch {
	case shutsDown && time.Now().After(endBy):
		return errors.New("the shutdown hangs")
	case rebootLocks:
		// The node may only be waiting for its disk. After a reboot it would certainly wait for
		// an operator, and without its containers.
	case !shutsDown && !answered.IsZero() && time.Since(answered) > nodeSilence:
		return fmt.Errorf("the node has not responded for %v", nodeSilence)
	}
	return nil
}
