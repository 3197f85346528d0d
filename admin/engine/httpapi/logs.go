package httpapi

import (
	"bytes"
	"io"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/exec/logconfig"
	"skep/exec/logline"
)

// LogDetails returns the details of a container's log lines, as chosen by its log
// options: labels, environment variables, and a tag. host is its node's name.
func LogDetails(c *container.InspectResponse, host string) string {
	if c.Config == nil || c.HostConfig == nil {
		return ""
	}
	all := logconfig.Attributes(c)
	if tag := logconfig.Tag(c, host); tag != "" {
		all["tag"] = tag
	}
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(all)) {
		pairs = append(pairs, url.QueryEscape(key)+"="+url.QueryEscape(all[key]))
	}
	return strings.Join(pairs, ",")
}

// LogRequest is a request for a log: which lines, and in which form.
type LogRequest struct {
	logline.Query
	timestamps, details bool
}

// ParseLogRequest reads the query of a request for a log.
func ParseLogRequest(r *http.Request) (LogRequest, error) {
	q := LogRequest{timestamps: Flag(r, "timestamps"), details: Flag(r, "details")}
	q.Stdout, q.Stderr, q.Follow = Flag(r, "stdout"), Flag(r, "stderr"), Flag(r, "follow")
	if !q.Stdout && !q.Stderr {
		return q, Invalid("must specify at least one of 'stdout' or 'stderr'")
	}
	var err error
	if q.Since, err = Instant(r, "since"); err != nil {
		return q, err
	}
	if q.Until, err = Instant(r, "until"); err != nil {
		return q, err
	}
	// Nothing more can come before a time that is past.
	q.Follow = q.Follow && (q.Until.IsZero() || q.Until.After(time.Now()))
	q.Tail = -1
	if n, err := strconv.Atoi(Param(r, "tail")); err == nil && n >= 0 {
		q.Tail = n
	}
	return q, nil
}

// LogEntry is a line together with its details, already escaped and joined.
type LogEntry struct {
	logline.Line
	Details string
}

// WriteLog replies with the log's lines as they come, one frame each. An error
// before the first line becomes the reply; a later one ends it.
func WriteLog(w http.ResponseWriter, r *http.Request, q LogRequest, tty bool, lines iter.Seq2[LogEntry, error]) error {
	next, stop := iter.Pull2(lines)
	defer stop()
	soon := &flusher{w: w}
	defer soon.stop()
	f := &frames{w: soon, raw: tty}
	begun := false
	begin := func() (err error) {
		begun = true
		soon.flush, err = Flushed(w, StreamType(r, tty))
		return err
	}
	// A client that follows waits for the headers, not for the first line.
	if q.Follow {
		if err := begin(); err != nil {
			return err
		}
	}
	var text []byte
	stdout, stderr, unfinished := f.stdout(), f.stderr(), splitLines{}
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
		line.Time = unfinished.timeOf(line)
		text = q.format(text[:0], line)
		if _, err := out.Write(text); err != nil {
			return err
		}
	}
}

// LongLine is the size at which a node's log splits a line.
const LongLine = 16 << 10

// splitLines has the time of the first piece of each line that goes on, by its source.
type splitLines map[string]time.Time

// timeOf returns the time of the line that a piece belongs to. As in Docker, all pieces show the same.
func (s splitLines) timeOf(piece LogEntry) time.Time {
	source := piece.Details
	if piece.Stderr {
		source += "\x00"
	}
	at, continues := s[source]
	if !continues {
		at = piece.Time
	}
	delete(s, source)
	if len(piece.Text) >= LongLine && !bytes.HasSuffix(piece.Text, []byte("\n")) {
		s[source] = at
	}
	return at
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

// format appends a piece of a line to b. Every piece begins with the time and the details, because
// clients take them off each frame.
func (q LogRequest) format(b []byte, line LogEntry) []byte {
	if q.timestamps {
		b = append(line.Time.UTC().AppendFormat(b, timeLayout), ' ')
	}
	if q.details {
		b = append(append(b, line.Details...), ' ')
	}
	return append(b, line.Text...)
}

// WithDetails adds the same details to all lines.
func WithDetails(lines iter.Seq2[logline.Line, error], details string) iter.Seq2[LogEntry, error] {
	return func(yield func(LogEntry, error) bool) {
		for line, err := range lines {
			if !yield(LogEntry{line, details}, err) {
				return
			}
		}
	}
}
