package treesync

import (
	"cmp"

	"skep/exec/fstree"
)

// viewedFile is a file of a view. It reads the mirror without a lock, and then asks what the stash has of those bytes. A
// snapshot stashes them before it writes, so nothing that it wrote is missed.
type viewedFile struct {
	view   *View
	listed *fstree.Entry
	// present is the file in the mirror, and old has the bytes that the stash has kept. Either may be nil.
	present, old *fstree.Node
	buf          []byte
}

// SpansOf implements [fstree.Content].
func (f *viewedFile) SpansOf(buf []byte, parts fstree.Ranges, visit func(fstree.Span) error) error {
	if parts = parts.Within(fstree.Between(0, f.listed.Size)); len(parts) == 0 {
		return nil
	}
	if len(parts) > 1 {
		f.present.ExpectJumps()
	}
	return f.present.SpansOf(buf, parts, func(span fstree.Span) error {
		at, end := span.Offset, span.Offset+span.Length
		kept, err := f.kept(at, end)
		for _, r := range kept {
			if err == nil && at < r.From {
				err = visit(span.Cut(at, r.From))
			}
			if at = r.To; err == nil {
				err = f.old.SpansIn(f.buf, r.From, r.To, visit)
			}
		}
		if err == nil && at < end {
			err = visit(span.Cut(at, end))
		}
		return err
	})
}

// Read implements [fstree.Content].
func (f *viewedFile) Read(buf []byte, offset int64) ([]byte, error) {
	if buf = buf[:max(min(int64(len(buf)), f.listed.Size-offset), 0)]; len(buf) == 0 {
		return buf, nil
	}
	read, readErr := f.present.Read(buf, offset)
	end := offset + int64(len(buf))
	kept, err := f.kept(offset, end)
	if cutUnannounced := len(fstree.Between(offset+int64(len(read)), end).Without(kept)) > 0; cutUnannounced {
		err = cmp.Or(err, readErr, ErrChanged)
	}
	for _, r := range kept {
		if err == nil {
			_, err = f.old.Read(buf[r.From-offset:r.To-offset], r.From)
		}
	}
	return buf, err
}

// kept returns the bytes between two offsets that have to be read from old.
func (f *viewedFile) kept(from, to int64) (kept fstree.Ranges, err error) {
	inode := f.listed.Stamp.Inode
	err = f.view.locked(func() (err error) {
		s := f.view.stash
		if kept = s.kept[inode].bytes.Within(fstree.Between(from, to)); len(kept) > 0 && f.old == nil {
			f.buf = make([]byte, fstree.SpanSize)
			f.old, err = s.own.Open(bytesName(inode))
		}
		return err
	})
	return kept, err
}

// Close implements [fstree.Content].
func (f *viewedFile) Close() {
	for _, node := range []*fstree.Node{f.present, f.old} {
		if node != nil {
			node.Close()
		}
	}
	_ = f.view.locked(func() error { // A view that has failed keeps nothing.
		f.view.stash.release(f.listed)
		return nil
	})
}
