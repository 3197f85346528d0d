package boot

import (
	"fmt"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"skep/appliance/boot/initctl"
)

// journal is the init process's log. It writes to the kernel log (/dev/kmsg), which the console shows during the boot
// and "skep os logs kernel" shows later.
type journal struct {
	mu   sync.Mutex
	kmsg *os.File
	copy func(string)
}

// copyTo also passes every later line to the function to.
func (j *journal) copyTo(to func(string)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.copy = to
}

// open opens the kernel's log. Until then lines go to stderr.
func (j *journal) open() error {
	f, err := os.OpenFile("/dev/kmsg", os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.kmsg = f
	return nil
}

// log writes a message for operators.
func (j *journal) log(format string, args ...any) { j.write(fmt.Sprintf(format, args...)) }

// mark writes the time at which a step of the boot begins, in seconds since the kernel
// started. Tests and measurements read these lines.
func (j *journal) mark(format string, args ...any) {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &t)
	j.write(fmt.Sprintf("MARK %d.%03d %s", t.Sec, t.Nsec/1e6, fmt.Sprintf(format, args...)))
}

func (j *journal) write(text string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if j.kmsg == nil {
			fmt.Fprintln(os.Stderr, "skep: "+line)
			continue
		}
		// The kernel accepts lines of up to 1 kB. 5 is its level "notice".
		_, _ = fmt.Fprintf(j.kmsg, "<5>skep: %.900s\n", line)
		if j.copy != nil {
			j.copy("skep: " + line)
		}
	}
}

// problems holds the machine's current problems, at most one for each part, such as "data" or "clock". The console
// shows them, and the node includes them in "skep status".
type problems struct {
	mu   sync.Mutex
	keys []string
	text map[string]string
	// publish is called with all problems after each change. It may be nil.
	publish func([]initctl.Problem)
}

// publishTo calls publish with all problems, now and after each change.
func (n *problems) publishTo(publish func([]initctl.Problem)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.publish = publish
	n.publishLocked()
}

func (n *problems) publishLocked() {
	if n.publish == nil {
		return
	}
	var all []initctl.Problem
	for _, key := range n.keys {
		if n.text[key] != "" {
			all = append(all, initctl.Problem{Part: key, Text: n.text[key]})
		}
	}
	n.publish(all)
}

// set sets the problem of a part. An empty text removes it.
func (n *problems) set(part, text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.text == nil {
		n.text = map[string]string{}
	}
	if _, known := n.text[part]; !known {
		n.keys = append(n.keys, part)
	}
	changed := n.text[part] != text
	n.text[part] = text
	if changed {
		n.publishLocked()
	}
}

// list returns the problems, the oldest part first.
func (n *problems) list() (all []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, key := range n.keys {
		if n.text[key] != "" {
			all = append(all, key+": "+n.text[key])
		}
	}
	return all
}
