package boot

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"skep/store/pace"
)

// The OS image has no login prompt. Its console shows a status screen instead, which this file keeps up to date.
// status.go has the screen's content.

// serial is the set of serial consoles.
type serial struct{ lines []*os.File }

// openSerial opens the kernel's active consoles, except for virtual terminals such as tty0.
func openSerial() (s serial) {
	active, _ := os.ReadFile("/sys/class/tty/console/active")
	for name := range strings.FieldsSeq(string(active)) {
		if number := strings.TrimPrefix(name, "tty"); strings.Trim(number, "0123456789") == "" {
			continue
		}
		if f, err := os.OpenFile(filepath.Join("/dev", name), os.O_WRONLY|unix.O_NOCTTY, 0); err == nil {
			s.lines = append(s.lines, f)
		}
	}
	return s
}

func (s serial) print(text string) {
	for _, f := range s.lines {
		_, _ = f.WriteString(strings.ReplaceAll(text, "\n", "\r\n") + "\r\n")
	}
}

// draw clears the screen and shows s, if it has changed. On serial consoles it appends the status instead.
func (d *display) draw(s status) {
	s.problems = append(d.problems.list(), s.problems...)
	text := s.text()
	if text == d.drawn {
		return
	}
	if d.drawn == "" { // first call: from now on the kernel prints only errors, which keeps the screen readable
		_ = os.WriteFile("/proc/sys/kernel/printk", []byte("4"), 0)
		d.journal.copyTo(d.serial.print)
	}
	d.drawn = text
	d.serial.print("\n" + text)
	if tty, err := os.OpenFile("/dev/tty1", os.O_WRONLY|unix.O_NOCTTY, 0); err == nil {
		// Clear, and hide the cursor.
		_, _ = tty.WriteString("\x1b[2J\x1b[H\x1b[?25l" + strings.ReplaceAll(text, "\n", "\r\n") + "\r\n")
		_ = tty.Close()
	}
}

// statusPoller requests the node's status every few seconds, for the screen and the watchdog.
type statusPoller struct {
	request func(context.Context) (status, error)
	// first is called when the node responds for the first time.
	first func()
	// lastResponse is the time of the node's last response, or zero if it has never responded.
	lastResponse atomicTime
}

func (w *statusPoller) run(ctx context.Context, draw func(status)) {
	for {
		s, err := w.request(ctx)
		pause := 3 * time.Second
		switch {
		case err == nil:
			if w.lastResponse.get().IsZero() {
				w.first()
			}
			w.lastResponse.set(time.Now())
		case w.lastResponse.get().IsZero():
			pause = 200 * time.Millisecond
		}
		draw(s)
		if pace.Pause(ctx, pause) != nil {
			return
		}
	}
}
