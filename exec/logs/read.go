package logs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"time"

	"skep/exec/logline"
)

// Read yields the lines that q selects from the log in dir, up to its end at the time of the
// call. With q.Follow it continues until ended is closed and all is read, until q.Until, or
// until ctx ends.
func Read(ctx context.Context, dir string, q logline.Query, ended <-chan struct{}) iter.Seq2[logline.Line, error] {
	return func(yield func(logline.Line, error) bool) {
		r := &reader{dir: dir, q: q}
		defer r.close()
		if err := r.run(ctx, ended, yield); err != nil && !errors.Is(err, errEnough) {
			yield(logline.Line{}, fmt.Errorf("read log: %w", err))
		}
	}
}

// errEnough ends a reading early: the caller has stopped, or q.Until has passed.
var errEnough = errors.New("enough")

type reader struct {
	dir   string
	q     logline.Query
	f     *os.File
	buf   []byte // the beginning of a record that was read from f
	block []byte
}

func (r *reader) close() {
	if r.f != nil {
		r.f.Close()
	}
}

func (r *reader) run(ctx context.Context, ended <-chan struct{}, yield func(logline.Line, error) bool) error {
	if !r.q.Follow || !r.q.Until.IsZero() && !r.q.Until.After(time.Now()) {
		_, err := r.readExisting(ctx, false, yield)
		return err
	}
	changed, stop, err := new(watcher).watch(r.dir, writes)
	if err != nil {
		return err
	}
	defer stop()
	if r.f, err = r.readExisting(ctx, true, yield); err != nil {
		return err
	}
	var over <-chan time.Time
	if !r.q.Until.IsZero() {
		t := time.NewTimer(time.Until(r.q.Until))
		defer t.Stop()
		over = t.C
	}
	for done := false; ; {
		select {
		case <-ended:
			done = true
		default:
		}
		// Invariant: all records from before done was set are read before the return.
		if err := r.drain(ctx, yield); err != nil {
			return err
		}
		if done {
			return nil
		}
		select {
		case <-changed:
		case <-ended:
		case <-over:
			done = true
		case <-ctx.Done():
			return nil
		}
	}
}

// readExisting yields the records that the log has now. With more it does not read the newest
// file, but returns it, at the position where reading starts.
func (r *reader) readExisting(ctx context.Context, more bool, yield func(logline.Line, error) bool) (newest *os.File, err error) {
	parts, err := openAll(r.dir)
	defer func() { closeAll(parts, newest) }()
	if err != nil || len(parts) == 0 {
		return nil, err
	}
	if err = parts[0].trim(); err != nil {
		return nil, err
	}
	if readsAll := r.q.Tail < 0; readsAll && !r.warn(gapBefore(r.dir, parts[len(parts)-1]), yield) {
		return nil, errEnough
	}
	first, err := r.seek(parts)
	if err != nil {
		return nil, err
	}
	for i := first; i >= 0; i-- {
		if i == 0 && more {
			return parts[0].f, nil
		}
		r.buf = r.buf[:0]
		if err := parts[i].uncompress(); err != nil {
			return nil, err
		}
		if err := r.readAll(ctx, parts[i].unread(), yield); err != nil {
			return nil, err
		}
		parts[i].f.Close() // frees an uncompressed copy
	}
	return nil, nil
}

// seek returns the part in which reading starts, and sets the position in it.
func (r *reader) seek(parts []part) (first int, err error) {
	left := r.q.Tail
	if left < 0 {
		return len(parts) - 1, nil
	}
	for i := range parts {
		p := &parts[i]
		if err := p.uncompress(); err != nil {
			return 0, err
		}
		at, n, err := seekTail(p.f, p.end, left, r.wants)
		if err != nil {
			return 0, err
		}
		p.at = at
		if left -= n; left <= 0 || i == len(parts)-1 {
			_, err = p.f.Seek(at, io.SeekStart)
			return i, err
		}
	}
	return 0, nil
}

func (r *reader) wants(l logline.Line) bool {
	return l.Stderr && r.q.Stderr || !l.Stderr && r.q.Stdout
}

// drain yields all records up to the end of the newest file.
func (r *reader) drain(ctx context.Context, yield func(logline.Line, error) bool) error {
	for ctx.Err() == nil {
		if r.f == nil {
			if moved, err := r.next(yield); err != nil || !moved {
				return err
			}
		}
		if err := r.readAll(ctx, r.f, yield); err != nil {
			return err
		}
		moved, err := r.rotated()
		if err != nil || !moved {
			return err
		}
		// The shim may have written to the old file just before the rotation.
		if err := r.readAll(ctx, r.f, yield); err != nil {
			return err
		}
		if moved, err := r.next(yield); err != nil || !moved {
			return err
		}
	}
	return nil
}

// readAll yields the records up to the end of a file.
func (r *reader) readAll(ctx context.Context, in io.Reader, yield func(logline.Line, error) bool) error {
	if r.block == nil {
		r.block = make([]byte, 32<<10)
	}
	for ctx.Err() == nil {
		n, err := in.Read(r.block)
		r.buf = append(r.buf, r.block[:n]...)
		if err := r.records(yield); err != nil {
			return err
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) records(yield func(logline.Line, error) bool) error {
	rest := r.buf
	for {
		rec, after, found := bytes.Cut(rest, []byte("\n"))
		if !found {
			break
		}
		rest = after
		line, ok := Parse(rec)
		if !ok || !r.wants(line) || line.Time.Before(r.q.Since) {
			continue
		}
		if !r.q.Until.IsZero() && line.Time.After(r.q.Until) {
			return errEnough
		}
		if !yield(line, nil) {
			return errEnough
		}
	}
	if len(rest) > maxRecord {
		rest = nil // no record is that long
	}
	r.buf = append(r.buf[:0], rest...)
	return nil
}

// rotated reports whether the open file is no longer the current one.
func (r *reader) rotated() (bool, error) {
	cur, err := os.Stat(filepath.Join(r.dir, "log"))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil // it is being rotated
	}
	if err != nil {
		return false, err
	}
	mine, err := r.f.Stat()
	if err != nil {
		return false, err
	}
	return !os.SameFile(cur, mine), nil
}

// next opens the file that follows the current one. It yields a warning if lines may be missing between them.
func (r *reader) next(yield func(logline.Line, error) bool) (moved bool, err error) {
	parts, err := openAll(r.dir)
	keep := len(parts) - 1 // the oldest, if the current one has been deleted
	defer func() { closeAll(parts, r.f) }()
	var gap *logline.Line
	if r.f != nil && err == nil {
		var mine os.FileInfo
		mine, err = r.f.Stat()
		same := func(p part) bool {
			return os.SameFile(p.info, mine) || compressed(p.f) && firstStamp(p.f) == firstStamp(r.f)
		}
		if i := slices.IndexFunc(parts, same); i >= 0 {
			keep = i - 1
		} else if err == nil && keep >= 0 {
			gap = gapAfter(mine, parts)
		}
	}
	if err == nil && keep >= 0 {
		err = parts[keep].uncompress()
	}
	if err != nil || keep < 0 {
		return false, err
	}
	r.close()
	r.f, r.buf = parts[keep].f, nil
	if !r.warn(gap, yield) {
		return false, errEnough
	}
	return true, nil
}
