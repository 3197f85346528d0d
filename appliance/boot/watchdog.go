package boot

import (
	"context"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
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
// process runs and the node answers.
func (m *machine) feedWatchdog(ctx context.Context, w *watcher) {
	var f *os.File
	// The driver may be loaded late. Most machines have no watchdog. The kernel's software
	// watchdog is not used for them: it would restart a virtual machine that was paused.
	err := m.await(ctx, time.Minute, func() bool {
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
	m.journal.log("watchdog: restarts the machine if it hangs")
	for ctx.Err() == nil {
		last := w.answered.get()
		// A node that has never answered is left alone, and so is one that is shutting down.
		shouldAnswer := !last.IsZero() && !m.ending.Load()
		if shouldAnswer && time.Since(last) > nodeSilence {
			m.journal.log("watchdog: the node has not answered for %v; the machine restarts", nodeSilence)
			requestEnd(unix.SIGTERM)
			return
		}
		if err := unix.IoctlWatchdogKeepalive(int(f.Fd())); err != nil {
			m.journal.log("watchdog: %v", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(watchdogPause):
		}
	}
}
