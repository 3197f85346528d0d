package treesync

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"skep/exec/fstree"
)

// A sync of a copy first collects its changes in a journal. Before the journal is applied, this file saves
// the data that it will overwrite or remove, as an earlier state (earlier.go). A state is a directory with an index of
// the changed paths, a pack file with the overwritten blocks, and a hard link to each removed file.

// stateWriter writes an index, and a pack for the blocks that it refers to.
type stateWriter struct {
	dir   string
	index *RecordFile
	pack  *os.File
	buf   *bufio.Writer
	// packed is the size of the pack.
	packed int64
}

func newStateWriter(dir, name string, e Earlier, spend func(int64) error) (*stateWriter, error) {
	header, err := json.Marshal(indexHeader{indexVersion, e})
	if err != nil {
		return nil, err
	}
	w := &stateWriter{dir: dir}
	if w.index, err = CreateRecordFile(filepath.Join(dir, name), spend); err != nil {
		return nil, err
	}
	if w.pack, err = os.CreateTemp(dir, packPrefix); err != nil {
		w.index.Close()
		return nil, err
	}
	w.buf = bufio.NewWriterSize(metered{w.pack, spend}, fstree.SpanSize)
	if err = w.index.Put(&Record{Kind: KindHeader, Data: header}); err != nil {
		w.close(false)
		return nil, err
	}
	return w, nil
}

// close deletes the pack unless an index refers to it.
func (w *stateWriter) close(published bool) {
	w.index.Close()
	_ = w.pack.Close() // the flush to disk reports failures
	if !published || w.packed == 0 {
		_ = os.Remove(w.pack.Name()) // if this fails, it is deleted with its state
	}
}

func (w *stateWriter) end() error { return errors.Join(w.buf.Flush(), w.index.End()) }

func (w *stateWriter) entry(e *fstree.Entry, absent bool) error {
	if absent {
		return w.index.Put(&Record{Kind: KindRemove, Entry: e})
	}
	return w.index.Put(&Record{Kind: KindUpdate, Entry: e})
}

// part adds a range of the last entry, whose source is in the state's directory.
func (w *stateWriter) part(p part) error {
	if p.source == "" {
		return w.index.Put(&Record{Kind: KindHole, Offset: p.offset, Length: p.length})
	}
	where := append(binary.AppendVarint(nil, p.at), filepath.Base(p.source)...)
	return w.index.Put(&Record{Kind: KindData, Offset: p.offset, Length: p.length, Data: where})
}

// bytes copies a range of the last entry into the pack.
func (w *stateWriter) bytes(offset int64, data []byte) error {
	p := part{offset: offset, length: int64(len(data)), source: w.pack.Name(), at: w.packed}
	w.packed += p.length
	if _, err := w.buf.Write(data); err != nil {
		return err
	}
	return w.part(p)
}

// saver saves what a journal is about to change in a copy.
type saver struct {
	*stateWriter

	tree    *fstree.Root
	journal *RecordReader
	buf     []byte
	// ahead is the journal's first record that has not been used.
	ahead *Record
}

// saveEarlier saves the present state of the copy before the journal j is applied, and returns the state's directory.
// next is the note that the copy will have afterwards. It flushes nothing to disk.
func (s *Sync) saveEarlier(ctx context.Context, j *journal, next []byte) (string, error) {
	note, err := s.dir.Note()
	if err != nil {
		return "", err
	}
	dir := s.dir.scratch(earlierDir)
	if err = os.Mkdir(dir, 0o700); err != nil {
		return "", err
	}
	sv := &saver{journal: j.Read(), buf: make([]byte, fstree.SpanSize), ahead: &Record{}}
	if sv.tree, err = fstree.OpenRoot(string(s.dir)); err != nil {
		return "", err
	}
	defer sv.tree.Close()
	state := Earlier{Note: note, Next: next, Contents: s.Before, NextContents: s.After}
	if sv.stateWriter, err = newStateWriter(dir, indexFile, state, s.Room.Spend); err != nil {
		return "", err
	}
	err = EachRecord(s.touched.Read().Next, func(old *Record) error { return errors.Join(context.Cause(ctx), sv.save(old)) })
	if err == nil {
		err = sv.end()
	}
	sv.close(err == nil)
	if err != nil {
		return "", errors.Join(err, removeAll(dir))
	}
	return s.dir.addEarlier(dir)
}

// save saves one path of [Sync.touched]. The record's kind says what the sync does to the path: it creates it, updates
// it in place, or removes it.
func (s *saver) save(old *Record) error {
	if old.Kind == KindCreate || old.Entry.Link != "" {
		// There is no data to save: the path does not exist yet, or is a hard link to an earlier path.
		absent := old.Kind == KindCreate
		return s.entry(old.Entry, absent)
	}
	node, err := s.tree.Open(old.Entry.Path)
	if err != nil {
		return err
	}
	defer node.Close()
	if err = node.Describe(); err != nil {
		return err
	}
	if err = s.entry(node.Entry, false); err != nil || node.Size == 0 {
		return err
	}
	if old.Kind == KindUpdate {
		return s.saveOverwritten(node)
	}
	// A hard link preserves the file without copying it. The sync removes this name and replaces all its
	// other names, so nothing writes to it any more.
	whole := filepath.Join(s.dir, wholePrefix+rand.Text())
	if node.LinkTo(whole) != nil {
		return s.saveRange(node, 0, node.Size) // it may be at the file system's limit of links
	}
	return s.part(part{length: node.Size, source: whole})
}

// saveOverwritten saves the ranges of a file that the journal writes to or cuts off.
func (s *saver) saveOverwritten(node *fstree.Node) (err error) {
	// Skip to the file's entry in the journal. The records after it are the ranges that will be written.
	for s.ahead.Entry == nil || s.ahead.Entry.Path != node.Path {
		if s.ahead, err = s.journal.Next(); err != nil {
			return err
		}
	}
	newSize := s.ahead.Entry.Size
	for {
		if s.ahead, err = s.journal.Next(); err != nil {
			return err
		}
		length, isPart := extent(s.ahead)
		if !isPart {
			return s.saveRange(node, newSize, node.Size) // the tail, if the file shrinks
		}
		if err = s.saveRange(node, s.ahead.Offset, min(s.ahead.Offset+length, node.Size)); err != nil {
			return err
		}
	}
}

func (s *saver) saveRange(node *fstree.Node, from, to int64) error {
	return node.SpansIn(s.buf, from, to, func(span fstree.Span) error {
		if span.Data == nil {
			return s.part(part{offset: span.Offset, length: span.Length})
		}
		return s.bytes(span.Offset, span.Data)
	})
}
