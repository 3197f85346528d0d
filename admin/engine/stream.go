package engine

import (
	"bytes"
	"encoding/binary"
	"io"
	"iter"
	"net/http"
	"strconv"
	"sync"
	"time"

	"skep/exec/logline"
)

// The content types of streams: raw, or with stdout and stderr in frames.
const (
	typeRaw         = "application/vnd.docker.raw-stream"
	typeMultiplexed = "application/vnd.docker.multiplexed-stream"
)

// streamType returns the content type of a container's output for this client.
func streamType(r *http.Request, tty bool) string {
	if tty || minorOf(r) < 42 {
		return typeRaw
	}
	return typeMultiplexed
}

// frames multiplexes stdout and stderr into one stream. Each Write of an output is
// one frame. It is safe for concurrent use.
type frames struct {
	mu sync.Mutex
	// w is guarded by mu.
	w io.Writer
	// raw writes without frames, for terminals: they have one output.
	raw bool
	// buf is the last frame; guarded by mu.
	buf []byte
}

// output is one of the two outputs of frames.
type output struct {
	*frames
	stream byte
}

func (f *frames) stdout() io.Writer { return output{f, 1} }
func (f *frames) stderr() io.Writer { return output{f, 2} }

func (o output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	frame := p
	if !o.raw {
		// One write: some clients expect a whole frame in one read.
		o.buf = append(o.buf[:0], o.stream, 0, 0, 0)
		o.buf = binary.BigEndian.AppendUint32(o.buf, uint32(len(p)))
		o.buf = append(o.buf, p...)
		frame = o.buf
	}
	if _, err := o.w.Write(frame); err != nil {
		return 0, err
	}
	return len(p), nil
}

// flushed begins a reply that is sent in pieces; flush sends what was written.
func flushed(w http.ResponseWriter, contentType string) (flush func() error, err error) {
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(http.StatusOK)
	flush = http.NewResponseController(w).Flush
	return flush, flush()
}

// logRequest is a request for a log: which lines, and in which form.
type logRequest struct {
	logline.Query
	timestamps, details bool
}

func parseLogRequest(r *http.Request) (logRequest, error) {
	q := logRequest{timestamps: flag(r, "timestamps"), details: flag(r, "details")}
	q.Stdout, q.Stderr, q.Follow = flag(r, "stdout"), flag(r, "stderr"), flag(r, "follow")
	if !q.Stdout && !q.Stderr {
		return q, invalid("must specify at least one of 'stdout' or 'stderr'")
	}
	var err error
	if q.Since, err = instant(r, "since"); err != nil {
		return q, err
	}
	if q.Until, err = instant(r, "until"); err != nil {
		return q, err
	}
	// Nothing more can come before a time that is past.
	q.Follow = q.Follow && (q.Until.IsZero() || q.Until.After(time.Now()))
	q.Tail = -1
	if n, err := strconv.Atoi(param(r, "tail")); err == nil && n >= 0 {
		q.Tail = n
	}
	return q, nil
}

// logEntry is a line together with its details, already escaped and joined.
type logEntry struct {
	logline.Line
	details string
}

// writeLog replies with the log's lines as they come, one frame each. An error
// before the first line becomes the reply; a later one ends it.
func writeLog(w http.ResponseWriter, r *http.Request, q logRequest, tty bool, lines iter.Seq2[logEntry, error]) error {
	next, stop := iter.Pull2(lines)
	defer stop()
	soon := &flusher{w: w}
	defer soon.stop()
	f := &frames{w: soon, raw: tty}
	begun := false
	begin := func() (err error) {
		begun = true
		soon.flush, err = flushed(w, streamType(r, tty))
		return err
	}
	// A client that follows waits for the headers, not for the first line.
	if q.Follow {
		if err := begin(); err != nil {
			return err
		}
	}
	var text []byte
	stdout, stderr, unfinished := f.stdout(), f.stderr(), partial{}
	for {
		line, err, more := next()
		switch {
		case !more && begun:
			return nil
		case !more:
			return begin()
		case err != nil:
			return err
		}
		if !begun {
			if err := begin(); err != nil {
				return err
			}
		}
		out := stdout
		if line.Stderr {
			out = stderr
		}
		text = q.format(text[:0], line, unfinished.continues(line))
		if _, err := out.Write(text); err != nil {
			return err
		}
	}
}

// partial holds the sources whose last piece was not the end of a line: their next
// piece continues it.
type partial map[string]bool

func (p partial) continues(line logEntry) bool {
	source := line.details
	if line.Stderr {
		source += "\x00"
	}
	continues := p[source]
	delete(p, source)
	if !bytes.HasSuffix(line.Text, []byte("\n")) {
		p[source] = true
	}
	return continues
}

// flushDelay limits how long a line waits for the next, so that existing lines of a
// log are sent together.
const flushDelay = 5 * time.Millisecond

// flusher flushes what was written after flushDelay.
type flusher struct {
	mu sync.Mutex
	// Everything below is guarded by mu.
	w     io.Writer
	flush func() error
	// timer runs while something written waits to be sent.
	timer *time.Timer
	// done is set when w may not be touched any more.
	done bool
}

func (f *flusher) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.w.Write(p)
	if f.timer == nil && err == nil {
		f.timer = time.AfterFunc(flushDelay, f.fire)
	}
	return n, err
}

func (f *flusher) fire() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.timer = nil
	if !f.done {
		// If the client is gone, the next Write fails.
		_ = f.flush()
	}
}

// stop must be called before the handler returns. The server then sends the rest.
func (f *flusher) stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.done = true
	if f.timer != nil {
		f.timer.Stop()
	}
}

// timeLayout is RFC 3339 with all nine digits, so that lines align.
const timeLayout = "2006-01-02T15:04:05.000000000Z07:00"

// format appends a piece of a line to b. The line's first piece begins with its
// time and details. With details every piece does, as several logs may be merged.
func (q logRequest) format(b []byte, line logEntry, continues bool) []byte {
	if continues && !q.details {
		return append(b, line.Text...)
	}
	if q.timestamps {
		b = append(line.Time.UTC().AppendFormat(b, timeLayout), ' ')
	}
	if q.details {
		b = append(append(b, line.details...), ' ')
	}
	return append(b, line.Text...)
}

// withDetails adds the same details to all lines.
func withDetails(lines iter.Seq2[logline.Line, error], details string) iter.Seq2[logEntry, error] {
	return func(yield func(logEntry, error) bool) {
		for line, err := range lines {
			if !yield(logEntry{line, details}, err) {
				return
			}
		}
	}
}

// deadline returns a timer for t. It never fires if t is zero.
func deadline(t time.Time) (<-chan time.Time, func() bool) {
	if t.IsZero() {
		return nil, func() bool { return true }
	}
	timer := time.NewTimer(time.Until(t))
	return timer.C, timer.Stop
}
