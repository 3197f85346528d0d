package store

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"skep/store/migration"
	"skep/store/object"
)

// A saved snapshot is a sequence of frames, each a length and CBOR: one header,
// then for every kind a section and its objects in the order of their IDs. So
// equal states are saved as equal bytes. Most kinds have no section while they have no
// objects, so that a version without such a kind can read the states of its level.

// firstLevel is the lowest format level that stored data can have. Its commands have version 1.
const firstLevel = 2

const frameBuffer = 256 << 10

type savedHeader struct {
	V     uint   `cbor:"v"` // the swarm's format level
	Index uint64 `cbor:"index"`
}

type savedSection struct {
	Kind  object.Kind `cbor:"kind"`
	Count int         `cbor:"count"`
}

// Save writes the whole state.
func (s *Snapshot) Save(w io.Writer) error {
	bw := bufio.NewWriterSize(w, frameBuffer)
	level := s.Cluster().Level()
	if err := writeFrame(bw, savedHeader{uint(level), s.Index}); err != nil {
		return err
	}
	for _, k := range kinds {
		t := k.treeIn(s)
		if t.rows.Len() == 0 && k.optional() {
			continue
		}
		if err := t.save(bw, level); err != nil {
			return err
		}
	}
	if err := bw.Flush(); err != nil {
		return fmt.Errorf("save snapshot: %w", err)
	}
	return nil
}

func (t *tree) save(w *bufio.Writer, level object.Format) error {
	if err := writeFrame(w, savedSection{t.schema.kind, t.rows.Len()}); err != nil {
		return err
	}
	for o := range (hiddenTree{t}).all {
		if err := writeFrame(w, migration.Lower(o.(object.Object), level)); err != nil {
			return err
		}
	}
	return nil
}

func writeFrame(w *bufio.Writer, v any) error {
	b, err := object.Encode(v)
	if err != nil {
		return fmt.Errorf("save snapshot: encode %T: %w", v, err)
	}
	if _, err := w.Write(binary.AppendUvarint(w.AvailableBuffer(), uint64(len(b)))); err != nil {
		return fmt.Errorf("save snapshot: %w", err)
	}
	if _, err := w.Write(b); err != nil {
		return fmt.Errorf("save snapshot: %w", err)
	}
	return nil
}

// Restore replaces the state by one that Save wrote. After an error the state is
// unchanged.
func (s *Store) Restore(r io.Reader) error {
	d := empty()
	if err := d.load(bufio.NewReaderSize(r, frameBuffer)); err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	s.mu.Lock()
	s.log, s.base = nil, d.Index
	s.mu.Unlock()
	s.publish(d, nil)
	return nil
}

func (s *Snapshot) load(r *bufio.Reader) error {
	var h savedHeader
	if err := readFrame(r, &h); err != nil {
		return err
	}
	if object.Format(h.V) > object.CurrentFormat {
		return errNewer(h.V)
	}
	if h.V < firstLevel {
		return fmt.Errorf("it has format %d, which no released version of Skep wrote", h.V)
	}
	s.Index = h.Index
	left := slices.Clone(kinds)
	for {
		if _, err := r.Peek(1); errors.Is(err, io.EOF) {
			break
		}
		var section savedSection
		if err := readFrame(r, &section); err != nil {
			return err
		}
		i := slices.IndexFunc(left, func(k anyKind) bool { return k.kind() == section.Kind })
		if i < 0 {
			return fmt.Errorf("unexpected section %q", section.Kind)
		}
		if err := left[i].treeIn(s).load(r, section.Count); err != nil {
			return err
		}
		left = slices.Delete(left, i, i+1)
	}
	if left = slices.DeleteFunc(left, anyKind.optional); len(left) > 0 {
		return fmt.Errorf("the section %q is missing", left[0].kind())
	}
	s.countAll()
	return nil
}

// load fills an empty table.
func (t *tree) load(r *bufio.Reader, count int) error {
	ids := sharedStrings{}
	for range count {
		o := t.schema.probes.New().(object.Object)
		if err := readFrame(r, o); err != nil {
			return fmt.Errorf("%s: %w", t.schema.kind, err)
		}
		migration.Upgrade(o)
		if task, ok := o.(*object.Task); ok {
			task.ServiceID, task.NodeID = ids.of(task.ServiceID), ids.of(task.NodeID)
			shareStates(task)
		}
		if _, twice := t.rows.Load(t.schema.row(o)); twice {
			return fmt.Errorf("%s %s appears twice", t.schema.kind, o.Key())
		}
	}
	t.fillIndexes()
	return nil
}

// sharedStrings keeps one copy of equal strings.
type sharedStrings map[string]string

func (all sharedStrings) of(s string) string {
	if first, ok := all[s]; ok {
		return first
	}
	all[s] = s
	return s
}

func readFrame(r *bufio.Reader, v any) error {
	n, err := binary.ReadUvarint(r)
	if err != nil {
		return noEOF(err)
	}
	if n > MaxCommand+metaRoom {
		return fmt.Errorf("invalid frame size of %d bytes", n)
	}
	b, err := r.Peek(int(n)) // avoids a copy if it fits into the buffer
	if err == nil {
		defer func() { _, _ = r.Discard(int(n)) }() // of what was peeked
	} else if b = make([]byte, n); errors.Is(err, bufio.ErrBufferFull) {
		_, err = io.ReadFull(r, b)
	}
	if err != nil {
		return noEOF(err)
	}
	return object.Decode(b, v)
}

func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
