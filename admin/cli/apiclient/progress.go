package apiclient

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/docker/cli/cli/command"
)

// Progress shows on the standard error how far long work is. A terminal gets one
// line that changes, anything else a line every few seconds. Quick work shows
// nothing.
type Progress struct {
	out      io.Writer
	terminal bool
	label    string
	// total is in bytes, and 0 if it is unknown.
	total int64

	mu           sync.Mutex
	count        int64
	last         time.Time
	shown, ended bool
}

// NewProgress begins work on total bytes, or on an unknown number if that is 0.
func NewProgress(docker command.Streams, label string, total int64) *Progress {
	return &Progress{out: docker.Err(), terminal: docker.Err().IsTerminal(), label: label, total: total, last: time.Now()}
}

// Add counts n more bytes.
func (p *Progress) Add(n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count += n
	interval := 5 * time.Second
	if p.terminal {
		interval = 200 * time.Millisecond
	}
	if !p.ended && time.Since(p.last) >= interval {
		p.show()
	}
}

func (p *Progress) show() {
	p.last, p.shown = time.Now(), true
	text := fmt.Sprintf("%s: %d MiB", p.label, p.count>>20)
	if p.total > 0 {
		total := max(p.total, p.count) // it may be an estimate
		text = fmt.Sprintf("%s: %d of %d MiB, %d%%", p.label, p.count>>20, total>>20, p.count*100/total)
	}
	if p.terminal {
		_, _ = fmt.Fprint(p.out, "\r"+text)
		return
	}
	_, _ = fmt.Fprintln(p.out, text)
}

// End shows the final count, if any was shown, and nothing after it.
func (p *Progress) End() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shown && !p.ended {
		p.show()
		if p.terminal {
			_, _ = fmt.Fprintln(p.out)
		}
	}
	p.ended = true
}

// Reader returns a reader that counts what is read from r, and ends the progress
// at the end of r.
func (p *Progress) Reader(r io.Reader) io.Reader { return counting{r, p} }

type counting struct {
	from     io.Reader
	progress *Progress
}

func (c counting) Read(b []byte) (int, error) {
	n, err := c.from.Read(b)
	c.progress.Add(int64(n))
	if err != nil {
		c.progress.End()
	}
	return n, err
}

// Break ends the terminal's line, so that other output can follow.
func (p *Progress) Break() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.terminal && p.shown && !p.ended {
		_, _ = fmt.Fprintln(p.out)
		p.shown = false
	}
}
