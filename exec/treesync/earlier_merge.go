package treesync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"skep/exec/fstree"
	"skep/store/durable"
)

// Each earlier state of a copy is stored as its difference from the next newer one (earlier.go). So a state in the
// middle of the chain cannot simply be deleted: the state before it must first take over the data that it depends on.
// This file does that merge.

// absorb merges the state in the directory newer into its predecessor in older, after which newer can be deleted. It
// copies only the blocks that older lacks. It commits by renaming a new index into place, so a crash before that leaves
// both states valid.
func absorb(ctx context.Context, older, newer string) (err error) {
	xs, err := openIndexes(older, newer)
	if err != nil {
		return err
	}
	defer xs.close()
	const next = indexFile + ".new"
	if err = os.Remove(filepath.Join(older, next)); unlessMissing(err) != nil {
		return err
	}
	merged := Earlier{Note: xs[0].Note, Contents: xs[0].Contents, Next: xs[1].Next, NextContents: xs[1].NextContents}
	// Deleting newer frees at least as much as the merge writes, so it may use the disk's reserved space.
	w, err := newStateWriter(older, next, merged, (&ReplicaRoom{Dir: older, Reserve: -1}).Spend)
	if err != nil {
		return err
	}
	var published bool
	defer func() { w.close(published) }()
	from := newSources()
	defer from.close()
	if err = xs.each(ctx, func(_ context.Context, f *former) error { return w.adopt(f, from) }); err != nil {
		return err
	}
	if err = errors.Join(w.end(), w.pack.Sync(), w.index.Sync(), durable.SyncDir(older)); err != nil {
		return err
	}
	if err = os.Rename(filepath.Join(older, next), filepath.Join(older, indexFile)); err != nil {
		return err
	}
	published = true
	return durable.SyncDir(older)
}

// adopt adds a path to the index that w writes. Parts whose bytes are in another state's directory are brought into this
// one: a whole file by a hard link, and blocks by copying them.
func (w *stateWriter) adopt(f *former, from *sources) error {
	err := w.entry(f.entry, f.absent)
	for _, p := range f.parts {
		switch {
		case err != nil:
			return err
		case p.source == "" || filepath.Dir(p.source) == w.dir: // a hole, or already in this state
			err = w.part(p)
		case p.isWholeFile():
			if err = os.Link(p.source, filepath.Join(w.dir, filepath.Base(p.source))); err == nil || errors.Is(err, os.ErrExist) {
				err = w.part(p)
			}
		default:
			err = from.read(p, w.bytes)
		}
	}
	return err
}

// sources reads the bytes of parts. It keeps the last file open.
type sources struct {
	file *os.File
	buf  []byte
}

func newSources() *sources { return &sources{buf: make([]byte, fstree.SpanSize)} }

func (s *sources) close() {
	if s.file != nil {
		_ = s.file.Close() // it was only read
		s.file = nil
	}
}

// read passes the bytes of a part in a pack file to visit. Such a part is never longer than [fstree.SpanSize].
func (s *sources) read(p part, visit func(offset int64, data []byte) error) (err error) {
	if s.file == nil || s.file.Name() != p.source {
		s.close()
		if s.file, err = os.Open(p.source); err != nil {
			return err
		}
	}
	data := s.buf[:min(p.length, fstree.SpanSize)]
	if _, err = s.file.ReadAt(data, p.at); errors.Is(err, io.EOF) || int64(len(data)) != p.length {
		return fmt.Errorf("%w: %s is truncated", ErrRecordDamaged, p.source)
	}
	if err != nil {
		return err
	}
	return visit(p.offset, data)
}
