package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"skep/net/proxy"
)

const (
	// A segment has at most 1/minSegments of the limit, so that removing one loses little. It is also small
	// enough to be read into memory.
	minSegments = 8
	maxSegment  = 4 << 20
)

// RequestLog is the proxy's access log on disk, within a limit of size. It may be used by several goroutines.
//
// The log is a directory of numbered files, called segments, with lines of [proxy.Request.AppendLine]. Only the newest
// segment grows, and the oldest are removed. Nothing is synced, so a reader skips lines that it cannot parse.
type RequestLog struct {
	dir string

	mu       sync.Mutex
	limit    int64     // guarded by mu; -1 until it is known
	segments []segment // guarded by mu; the oldest first
	torn     bool      // guarded by mu; the newest segment may end within a line
	err      error     // guarded by mu
}

type segment struct{ number, size int64 }

// NewRequestLog returns the log in a directory, which is made when it is needed.
func NewRequestLog(dir string) *RequestLog {
	l := &RequestLog{dir: dir, limit: -1, torn: true}
	entries, _ := os.ReadDir(dir) // it is missing if there never was a log
	for _, e := range entries {
		number, err := strconv.ParseInt(strings.TrimSuffix(e.Name(), ".log"), 10, 64)
		if info, infoErr := e.Info(); err == nil && infoErr == nil {
			l.segments = append(l.segments, segment{number, info.Size()})
		}
	}
	return l
}

func (l *RequestLog) path(s segment) string {
	return filepath.Join(l.dir, fmt.Sprintf("%012d.log", s.number))
}

// Limit sets the most bytes to keep, and removes the oldest lines that exceed them.
func (l *RequestLog) Limit(size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if size != l.limit {
		l.limit = size
		l.err = l.trim(0)
	}
}

// trim removes the oldest segments until the log, with more further bytes, is within the limit that the user has set.
func (l *RequestLog) trim(more int64) error {
	total := more
	for _, s := range l.segments {
		total += s.size
	}
	for len(l.segments) > 0 && total > l.limit {
		if err := os.Remove(l.path(l.segments[0])); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		total -= l.segments[0].size
		l.segments = l.segments[1:]
	}
	return nil
}

// Append adds whole lines. If that fails they are lost, and [RequestLog.Err] says why.
func (l *RequestLog) Append(lines []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	segmentSize := min(l.limit/minSegments, maxSegment)
	for len(lines) > 0 && segmentSize > 0 {
		n := min(len(lines), int(segmentSize))
		for n < len(lines) && lines[n-1] != '\n' {
			n++
		}
		if l.err = l.write(lines[:n], segmentSize); l.err != nil {
			l.torn = true
			return
		}
		lines = lines[n:]
	}
}

// write appends lines to the newest segment, or to a new one if they would exceed segmentSize.
func (l *RequestLog) write(lines []byte, segmentSize int64) error {
	if l.torn {
		lines = append([]byte{'\n'}, lines...) // end the partial line that a crash or a failed write may have left
	}
	var last segment
	if len(l.segments) > 0 {
		last = l.segments[len(l.segments)-1]
	}
	if err := errors.Join(l.trim(int64(len(lines))), os.MkdirAll(l.dir, 0o700)); err != nil {
		return err
	}
	lastIsFull := last.size > 0 && last.size+int64(len(lines)) > segmentSize
	if len(l.segments) == 0 || lastIsFull {
		l.segments = append(l.segments, segment{number: last.number + 1})
	}
	newest := &l.segments[len(l.segments)-1]
	f, err := os.OpenFile(l.path(*newest), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	n, err := f.Write(lines)
	newest.size += int64(n)
	l.torn = false
	return errors.Join(err, f.Close())
}

// Err returns why the last change has failed, or nil.
func (l *RequestLog) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// RequestQuery selects the newest Most requests that match. Since and Until, if they are not zero, say which
// times can match.
type RequestQuery struct {
	Since, Until time.Time
	Most         int
	Match        func(*proxy.Request) bool
}

// Read returns the requests that q selects, the oldest first and each once. recent are the requests that the proxy still
// has in memory, which may be in the log, too.
func (l *RequestLog) Read(ctx context.Context, q RequestQuery, recent []proxy.Request) ([]proxy.Request, error) {
	l.mu.Lock()
	segments := slices.Clone(l.segments)
	l.mu.Unlock()
	found := newest(slices.DeleteFunc(recent, func(r proxy.Request) bool { return !q.Match(&r) }), q.Most)
	for _, s := range slices.Backward(segments) {
		if len(found) == q.Most && q.Most > 0 {
			q.Since = found[0].Time // we have enough, so only newer requests can still matter
		}
		// No line is newer than its file, but the times of files are coarse.
		info, err := os.Stat(l.path(s))
		if err == nil && info.ModTime().Add(2*time.Second).Before(q.Since) {
			break
		}
		text, err := os.ReadFile(l.path(s))
		if err = cmp.Or(ctx.Err(), err); err != nil && !errors.Is(err, fs.ErrNotExist) { // a missing segment was trimmed meanwhile
			return nil, fmt.Errorf("read the access log: %w", err)
		}
		found = newest(q.appendMatches(found, string(text)), q.Most)
	}
	return found, nil
}

func (q *RequestQuery) appendMatches(found []proxy.Request, text string) []proxy.Request {
	for ended := range strings.Lines(text) {
		line, whole := strings.CutSuffix(ended, "\n")
		first, _, _ := strings.Cut(line, " ")
		nanos, _ := strconv.ParseInt(first, 10, 64)
		tooNew := !q.Until.IsZero() && time.Unix(0, nanos).After(q.Until)
		if !whole || tooNew {
			continue
		}
		if r, ok := proxy.ParseLine(line); ok && q.Match(&r) {
			r, _ = proxy.ParseLine(strings.Clone(line)) // or it would keep the whole segment in memory
			found = append(found, r)
		}
	}
	return found
}

// newest sorts requests by time, removes duplicates, and returns at most the last most of them.
func newest(all []proxy.Request, most int) []proxy.Request {
	order := func(a, b proxy.Request) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Sequence, b.Sequence))
	}
	slices.SortFunc(all, order)
	all = slices.CompactFunc(all, func(a, b proxy.Request) bool { return order(a, b) == 0 })
	return all[max(0, len(all)-most):]
}
