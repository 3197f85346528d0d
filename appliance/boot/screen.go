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

// serial is the set of serial consoles.
type serial struct{ lines []*os.File }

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

// draw clears the screen and shows a status there. Serial consoles get the status as
// further lines.
func (d *display) draw(s status) {
	s.problems = append(d.problems.list(), s.problems...)
	text := s.text()
	if text == d.drawn {
		return
	}
	if d.drawn == "" { // from now on the kernel prints only errors here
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

// watcher requests the node's status every few seconds.
type watcher struct {
	request func(context.Context) (status, error)
	// first is called at the node's first answer.
	first func()
	// answered is the time of the node's last answer, for the watchdog. It is zero if
	// the node never answered.
	answered atomicTime
}

func (w *watcher) run(ctx context.Context, draw func(status)) {
	for {
		s, err := w.request(ctx)
		pause := 3 * time.Second
		switch {
		case err == nil:
			if w.answered.get().IsZero() {
				w.first()
			}
			w.answered.set(time.Now())
		case w.answered.get().IsZero():
			pause = 200 * time.Millisecond
		}
		draw(s)
		if pace.Pause(ctx, pause) != nil {
			return
		}
	}
}
