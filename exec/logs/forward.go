package logs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"skep/exec/logline"
)

const (
	// sentFile has the time of the last record that was forwarded.
	sentFile = "sent"
	// holdFile is made by a shim that waits with a rotation until the file is gone.
	holdFile = "hold"
	// saveEvery is how many lines may be forwarded twice after a crash.
	saveEvery = 100
)

// Forwarder reads logs for drivers that send them. Its zero value is ready for use.
type Forwarder struct{ watcher watcher }

// Run calls send for each line of the log in dir that no earlier call has forwarded. It returns
// when ended is closed and all is sent, when send returns false, or when ctx ends. Only one
// caller at a time may forward a log.
func (w *Forwarder) Run(ctx context.Context, dir string, ended <-chan struct{}, send func(logline.Line) bool) error {
	changed, stop, err := w.watcher.watch(dir, writes)
	if err != nil {
		return err
	}
	defer stop()
	f, err := os.OpenFile(filepath.Join(dir, sentFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("forward log: %w", err)
	}
	defer f.Close()
	c := readCursor(f)
	defer c.save()
	r := &reader{dir: dir, q: logline.Query{Stdout: true, Stderr: true}}
	defer r.close()
	err = r.resume(c.last)
	for done := false; err == nil; {
		_, statErr := os.Stat(filepath.Join(dir, holdFile))
		err = cmp.Or(r.drain(ctx, func(l logline.Line, _ error) bool { return send(l) && c.advance(l.Time) }), ctx.Err())
		c.save()
		if err == nil && statErr == nil {
			err = os.Remove(filepath.Join(dir, holdFile))
		}
		if done || err != nil {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
		case <-ended:
			done = true
		}
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, errEnough) {
		return fmt.Errorf("forward log: %w", err)
	}
	return nil
}

// resume sets the reader behind the record with exactly this time: the clock may have been set
// back since. If that record is gone, reading starts with the oldest file.
func (r *reader) resume(last time.Time) error {
	if last.IsZero() {
		return nil
	}
	parts, err := openAll(r.dir)
	defer func() { closeAll(parts, r.f) }()
	for i := 0; i < len(parts) && err == nil && r.f == nil; i++ {
		p := &parts[i]
		if err = p.uncompress(); err == nil {
			p.at, _, err = seekTail(p.f, p.end, 0, func(l logline.Line) bool { return l.Time.Equal(last) })
		}
		if p.at > 0 {
			r.f = p.f
			_, err = p.f.Seek(p.at, io.SeekStart)
		}
	}
	return err
}

// cursor is how far a log was forwarded.
type cursor struct {
	f       *os.File
	last    time.Time
	unsaved int
}

// readCursor starts at the beginning if the file is new or damaged.
func readCursor(f *os.File) *cursor {
	last, _ := time.Parse(stampLayout, firstStamp(f))
	return &cursor{f: f, last: last}
}

func (c *cursor) advance(to time.Time) bool {
	c.last = to
	if c.unsaved++; c.unsaved == saveEvery {
		c.save()
	}
	return true
}

func (c *cursor) save() {
	if c.unsaved > 0 {
		_, _ = c.f.WriteAt([]byte(c.last.Format(stampLayout)), 0) // at worst lines are sent twice
		c.unsaved = 0
	}
}
