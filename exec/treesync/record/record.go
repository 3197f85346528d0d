// Package record is the format of the streams that a copy of a tree is made with: the connection,
// the plan, the journal and the manifest.
//
// A record is its length, its body and a CRC-32C of all bodies so far, so a reader notices a
// record that is damaged, missing or out of order.
package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"skep/exec/treesync/fstree"
)

// Kind says what a record means. The values are stored and sent.
type Kind byte

// The kinds, with the fields that they use.
const (
	// Header begins a stream, with Data.
	Header Kind = 1
	// End ends a stream or a part of it. At the end of a round it has Data.
	End Kind = 2
	// Fail ends a connection, with a message in Data. Flag says that room was lacking.
	Fail Kind = 3
	// Keep is an Entry that needs no change. In a manifest, Local is the stamp of its copy.
	Keep Kind = 4
	// Create is an Entry that replaces whatever has its path. Flag says that its stamp is settled.
	Create Kind = 5
	// Update is an Entry whose path has a file of the same type. Flag is as for Create.
	Update Kind = 6
	// Link is an Entry that is another name of an earlier one.
	Link Kind = 7
	// Remove is an Entry that does not exist any more.
	Remove Kind = 8
	// Data is the Data of the last entry at Offset, with its Sum.
	Data Kind = 9
	// Hole is Length bytes of the last entry at Offset.
	Hole Kind = 10
	// Sums has, in Data, the sums of the blocks of the last entry from Offset on.
	Sums Kind = 11
	// Listed is an Entry of the sender's tree.
	Listed Kind = 12
	// Planned accepts a listing. Length bytes are to be compared or sent.
	Planned Kind = 13
)

// maxBody bounds what a peer can make a reader hold.
const maxBody = 1 << 20

// ErrDamaged is wrapped by the errors for a stream that no Writer has written like that.
var ErrDamaged = errors.New("damaged data")

// Record is an element of a stream.
type Record struct {
	Kind           Kind
	Flag           bool
	Offset, Length int64
	Entry          *fstree.Entry
	Local          fstree.Stamp
	// Sum and Data of a record that was read are valid until the next is read.
	Sum, Data []byte
}

// Unexpected returns the error for a record that has no place where it is.
func (r *Record) Unexpected() error {
	return fmt.Errorf("%w: unexpected record of kind %d", ErrDamaged, r.Kind)
}

func (k Kind) hasEntry() bool { return k >= Keep && k <= Remove || k == Listed }

// Sink takes records.
type Sink interface{ Put(r *Record) error }

// Writer writes records to a buffered stream.
type Writer struct {
	to    io.Writer
	table *crc32.Table
	crc   uint32
	head  encoder
}

// NewWriter begins a stream.
func NewWriter(to io.Writer) *Writer {
	return &Writer{to: to, table: crc32.MakeTable(crc32.Castagnoli)}
}

// Put writes a record.
func (w *Writer) Put(r *Record) error {
	w.head = append(w.head[:0], 0, 0, 0, 0)
	w.head.record(r)
	length := len(w.head) - 4 + len(r.Data)
	if length > maxBody {
		if r.Entry != nil {
			return fmt.Errorf("the extended attributes of %.300q take more than 1 MiB", r.Entry.Path)
		}
		return fmt.Errorf("a record of %d bytes is too large", length)
	}
	binary.BigEndian.PutUint32(w.head, uint32(length))
	w.crc = crc32.Update(crc32.Update(w.crc, w.table, w.head[4:]), w.table, r.Data)
	end := len(w.head)
	w.head = binary.BigEndian.AppendUint32(w.head, w.crc)
	for _, part := range [][]byte{w.head[:end], r.Data, w.head[end:]} {
		if _, err := w.to.Write(part); err != nil {
			return err
		}
	}
	return nil
}

// Reader reads records from a buffered stream.
type Reader struct {
	from  io.Reader
	table *crc32.Table
	crc   uint32
	buf   []byte
}

// NewReader reads a stream from its start.
func NewReader(from io.Reader) *Reader {
	return &Reader{from: from, table: crc32.MakeTable(crc32.Castagnoli)}
}

// Next returns the next record, whose fields are in their ranges. Streams say where they end, so
// the end of the input is damage.
func (r *Reader) Next() (*Record, error) {
	if err := r.read(4); err != nil {
		return nil, err
	}
	length := int(binary.BigEndian.Uint32(r.buf))
	if length > maxBody {
		return nil, fmt.Errorf("%w: a record of %d bytes", ErrDamaged, length)
	}
	if err := r.read(length + 4); err != nil {
		return nil, err
	}
	r.crc = crc32.Update(r.crc, r.table, r.buf[:length])
	if r.crc != binary.BigEndian.Uint32(r.buf[length:]) {
		return nil, fmt.Errorf("%w: wrong checksum", ErrDamaged)
	}
	return Decode(r.buf[:length])
}

func (r *Reader) read(n int) error {
	r.buf = slices.Grow(r.buf[:0], n)[:n]
	_, err := io.ReadFull(r.from, r.buf)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it ends early", ErrDamaged)
	}
	return err
}
