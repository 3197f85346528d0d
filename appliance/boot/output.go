package boot

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skep/admin/osimage"
)

// The OS image has no journald, so the init process collects the output of the node (the Skep daemon, its child)
// itself. This file passes that output to the console and the disk, and saves reports of crashes of the node and the
// kernel.

// keptLines is the number of lines of the node's output that a crash report contains.
const keptLines = 500

// tail holds the last lines of the node's output.
type tail struct {
	mu    sync.Mutex
	lines []string
}

func (t *tail) add(line string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines = append(t.lines, line)
	if len(t.lines) > 2*keptLines {
		t.lines = slices.Clone(t.lines[keptLines:])
	}
}

// last returns the last n lines.
func (t *tail) last(n int) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.lines[max(0, len(t.lines)-n):])
}

// display shows the status and the node's output, and keeps the reports of crashes.
type display struct {
	journal  *journal
	problems *problems
	serial   serial
	tail     tail
	drawn    string // what the screen shows
}

// relayOutput returns a pipe to use as the node's stdout and stderr. Each line goes to the serial console and to the
// log on disk, and the last ones are kept for crash reports. The node never blocks on its output: if the console or
// disk is slow, lines are dropped.
func (d *display) relayOutput() (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	toConsole := relay(d.serial.print)
	toDisk := relay(d.writeLog())
	go func() { // until the machine ends
		in := bufio.NewReaderSize(r, 64<<10)
		for {
			line, err := in.ReadString('\n')
			if err != nil {
				return
			}
			line = strings.TrimRight(line, "\n")
			d.tail.add(line)
			toConsole(line)
			toDisk(line)
		}
	}()
	return w, nil
}

// relay returns a function that passes lines to f without waiting for it. It drops lines
// while 256 of them wait.
func relay(f func(string)) func(string) {
	lines := make(chan string, 256)
	go func() { // until the machine ends
		for line := range lines {
			f(line)
		}
	}()
	return func(line string) {
		select {
		case lines <- line:
		default:
		}
	}
}

// writeLog returns a function that adds a line to the log on the disk. It reports only
// its first error.
func (d *display) writeLog() func(string) {
	failed := false
	return func(line string) {
		if err := osimage.AddLog(osimage.LogDir, line); err != nil && !failed {
			failed = true
			d.journal.log("write the node's log: %v", err)
		}
	}
}

// nodeExited reports that the node exited unexpectedly, and saves its last output as a crash report.
func (d *display) nodeExited(ctx context.Context, why string, ran time.Duration) {
	last := d.tail.last(1)
	d.journal.log("the node exited: %s, after %v; restarting it", why, ran.Round(time.Second))
	text := "exited: " + why
	if len(last) > 0 {
		text += "\n" + last[0]
	}
	d.problems.set("node", text)
	after(ctx, stableAfter, func() { d.problems.set("node", "") })
	report := fmt.Sprintf("%s: %s, after %v\n%s\n", time.Now().UTC().Format(time.RFC3339), why, ran, strings.Join(d.tail.last(keptLines), "\n"))
	if err := osimage.KeepLog(osimage.LogDir, "node", []byte(report)); err != nil {
		d.journal.log("save the crash report: %v", err)
	}
}

// saveCrashes moves the kernel's reports of its crash from pstore, which is small, to the
// disk. It returns the number of files.
func saveCrashes(dir string) (int, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	for _, e := range entries {
		data, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return 0, err
		}
		if err := osimage.KeepLog(osimage.LogDir, e.Name(), data); err != nil {
			return 0, err
		}
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil {
			return 0, err
		}
	}
	return len(entries), nil
}

func (d *display) saveKernelCrashes() error {
	const pstore = "/sys/fs/pstore"
	if _, err := os.Stat(pstore); err != nil {
		return nil //nolint:nilerr // the kernel has no such store
	}
	if err := unix.Mount("pstore", pstore, "pstore", restrictedFlags, ""); err != nil {
		return fmt.Errorf("mount %s: %w", pstore, err)
	}
	n, err := saveCrashes(pstore)
	if err != nil {
		return fmt.Errorf("save the kernel crash reports: %w", err)
	}
	if n > 0 {
		d.journal.log("the kernel crashed before this boot")
		d.problems.set("kernel", "crashed before this boot; see 'skep os logs crashes'")
		time.AfterFunc(24*time.Hour, func() { d.problems.set("kernel", "") })
	}
	return nil
}
