package treesync

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skep/exec/fstree"
)

// An earlier state of a copy is stored as its difference from the next newer state (earlier.go). This file reads the
// index of such a state, which lists each path that differs and where its old bytes are. It also combines the indexes of
// several successive states into one difference.

// The directory of an earlier state has an index, and the files that the index refers to: packs of
// overwritten blocks, and whole files that the sync has removed, which are kept by a hard link.
const (
	indexFile    = "index"
	indexVersion = 1
	packPrefix   = "pack-"
	wholePrefix  = "file-"
)

// former describes a path as it was in an earlier state. An index has one for each path that differs from the next
// state, in the order of a walk.
type former struct {
	// absent is set if the path did not exist. entry then has only a path and a type.
	entry  *fstree.Entry
	absent bool
	// parts are the ranges of a regular file that differ from the next state, in ascending order.
	parts []part
}

// part is a range of a file. It is a hole if it has no source.
type part struct {
	offset, length int64
	// source is the path of the file that has the bytes, and at where they begin in it.
	source string
	at     int64
}

func (p part) end() int64 { return p.offset + p.length }

func (p part) isWholeFile() bool { return strings.HasPrefix(filepath.Base(p.source), wholePrefix) }

// gaps returns the ranges of a file that its parts do not cover. Their bytes are the same as in the next state.
func (f *former) gaps() (gaps []part) {
	if f.absent || f.entry.Link != "" {
		return nil
	}
	var offset int64
	for _, p := range f.parts {
		if p.offset > offset {
			gaps = append(gaps, part{offset: offset, length: p.offset - offset})
		}
		offset = p.end()
	}
	if offset < f.entry.Size {
		gaps = append(gaps, part{offset: offset, length: f.entry.Size - offset})
	}
	return gaps
}

// inherit fills the gaps of f with the parts that a later state has saved for those ranges. The bytes did not change
// between the two states, so they are f's too.
func (f *former) inherit(later *former) {
	theirs := later.parts
	for _, gap := range f.gaps() {
		for len(theirs) > 0 && theirs[0].end() <= gap.offset {
			theirs = theirs[1:]
		}
		for _, p := range theirs {
			if p.offset >= gap.end() {
				break
			}
			from, to := max(p.offset, gap.offset), min(p.end(), gap.end())
			f.parts = append(f.parts, part{offset: from, length: to - from, source: p.source, at: p.at + from - p.offset})
		}
	}
	slices.SortFunc(f.parts, func(a, b part) int { return cmp.Compare(a.offset, b.offset) })
}

type indexHeader struct {
	Version int
	Earlier
}

// index reads the index of a state.
type index struct {
	Earlier

	file   *os.File
	reader *RecordReader
	// ahead is the first record of the next path, or the end. It is nil before the first read.
	ahead *Record
}

func openIndex(dir string) (*index, error) {
	file, err := os.Open(filepath.Join(dir, indexFile))
	if err != nil {
		return nil, err
	}
	x := &index{file: file, reader: ReadRecordFile(file)}
	var header indexHeader
	first, err := x.reader.Next()
	if err == nil && (json.Unmarshal(first.Data, &header) != nil || header.Version != indexVersion) {
		err = first.Unexpected()
	}
	if err == nil {
		x.ahead, err = x.reader.Next()
	}
	if err != nil {
		x.close()
		return nil, err
	}
	x.Earlier = header.Earlier
	x.dir = dir
	return x, nil
}

func (x *index) close() { _ = x.file.Close() } // it was only read

func (x *index) ended() bool { return x.ahead.Kind == KindEnd }

// read returns the next path: a record with an entry, and the records for its parts that follow. The index must not have
// ended.
func (x *index) read() (f *former, err error) {
	f = &former{entry: x.ahead.Entry, absent: x.ahead.Kind == KindRemove}
	for {
		if x.ahead, err = x.reader.Next(); err != nil || x.ended() || x.ahead.Entry != nil {
			return f, err
		}
		p := part{offset: x.ahead.Offset, length: x.ahead.Length}
		if x.ahead.Kind == KindData {
			// Data is the offset in the source file, followed by that file's name.
			at, n := binary.Varint(x.ahead.Data)
			p.at = at
			p.source = filepath.Join(x.dir, filepath.Base(string(x.ahead.Data[max(n, 0):])))
		}
		f.parts = append(f.parts, p)
	}
}

// indexes are the indexes of successive states, the oldest first. Read together, they are the difference that leads from
// the state after the last one back to the oldest.
type indexes []*index

func openIndexes(dirs ...string) (xs indexes, err error) {
	for _, dir := range dirs {
		x, err := openIndex(dir)
		if err != nil {
			xs.close()
			return nil, fmt.Errorf("read the earlier state in %s: %w", dir, err)
		}
		xs = append(xs, x)
	}
	return xs, nil
}

func openChain(chain []Earlier) (indexes, error) {
	var dirs []string
	for _, e := range chain {
		dirs = append(dirs, e.dir)
	}
	return openIndexes(dirs...)
}

func (xs indexes) close() {
	for _, x := range xs {
		x.close()
	}
}

// peek returns the next path that any of the states has.
func (xs indexes) peek() (path string, ok bool) {
	for _, x := range xs {
		if !x.ended() && (!ok || fstree.Compare(x.ahead.Entry.Path, path) < 0) {
			path, ok = x.ahead.Entry.Path, true
		}
	}
	return path, ok
}

// read consumes the path that peek has returned, and describes it as it was in the oldest state. For its metadata and
// for each byte, the oldest index that mentions it is right.
func (xs indexes) read(path string) (oldest *former, err error) {
	for _, x := range xs {
		if x.ended() || x.ahead.Entry.Path != path {
			continue
		}
		f, err := x.read()
		switch {
		case err != nil:
			return nil, err
		case oldest == nil:
			oldest = f
		default:
			oldest.inherit(f)
		}
	}
	return oldest, nil
}

// each reads all paths.
func (xs indexes) each(ctx context.Context, visit func(context.Context, *former) error) error {
	for path, ok := xs.peek(); ok; path, ok = xs.peek() {
		f, err := xs.read(path)
		if err == nil {
			err = visit(ctx, f)
		}
		if err = errors.Join(err, context.Cause(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// skipTo reads up to a path, and returns nil if no state has it.
func (xs indexes) skipTo(wanted string) (*former, error) {
	for path, ok := xs.peek(); ok && fstree.Compare(path, wanted) <= 0; path, ok = xs.peek() {
		if f, err := xs.read(path); err != nil || path == wanted {
			return f, err
		}
	}
	return nil, nil
}
