package treesync

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"skep/exec/fstree"
)

// The connection between a sender and a receiver, and the files beside a copy (plan, journal, manifest), all have one
// format: a stream of records. A record is a 4-byte length, a body, and a CRC-32C of all bodies so far. The running
// checksum reveals a record that is damaged, missing or out of order.

// Kind says what a record means. The values are stored and sent.
type Kind byte

// The kinds, with the fields that they use.
const (
	// KindHeader begins a stream, with Data.
	KindHeader Kind = 1
	// KindEnd ends a stream or a part of it. At the end of a sync it has Data.
	KindEnd Kind = 2
	// KindFail ends a connection, with a message in Data. Flag says that room was lacking.
	KindFail Kind = 3
	// KindKeep is an Entry that needs no change. In a manifest, Local is the inode and ctime of its copy.
	KindKeep Kind = 4
	// KindCreate is an Entry that replaces whatever has its path. Flag says that its stamp (inode and ctime) was old
	// enough to show any later change, so that the next transfer may rely on it.
	KindCreate Kind = 5
	// KindUpdate is an Entry whose path has a file of the same type. Flag is as for Create. In a request, it asks
	// for the changes that the listing has offered, and no sums follow.
	KindUpdate Kind = 6
	// KindLink is an Entry that is another name of an earlier one.
	KindLink Kind = 7
	// KindRemove is an Entry that does not exist any more.
	KindRemove Kind = 8
	// KindData is the Data of the last entry at Offset, with its Sum.
	KindData Kind = 9
	// KindHole is Length bytes of the last entry at Offset.
	KindHole Kind = 10
	// KindSums has, in Data, the sums of the blocks of the last entry from Offset on.
	KindSums Kind = 11
	// KindListed is an Entry of the sender's tree. Flag offers its changes since the snapshot that the receiver has named.
	KindListed Kind = 12
	// KindPlanned accepts a listing. Length bytes are to be compared or sent.
	KindPlanned Kind = 13
	// KindCheck is the Sum of Length bytes of the last entry at Offset, which the receiver should have already.
	KindCheck Kind = 14
)

// maxBody bounds the memory that a peer can make a reader allocate.
const maxBody = 1 << 20

// ErrRecordDamaged is wrapped by the errors for a stream that is corrupt, cut short or malformed.
var ErrRecordDamaged = errors.New("damaged data")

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
	return fmt.Errorf("%w: unexpected record of kind %d", ErrRecordDamaged, r.Kind)
}

func (k Kind) hasEntry() bool { return k >= KindKeep && k <= KindRemove || k == KindListed }

// Sink takes records.
type Sink interface{ Put(r *Record) error }

// RecordWriter writes records to a buffered stream.
type RecordWriter struct {
	to    io.Writer
	table *crc32.Table
	crc   uint32
	head  encoder
}

// NewRecordWriter begins a stream.
func NewRecordWriter(to io.Writer) *RecordWriter {
	return &RecordWriter{to: to, table: crc32.MakeTable(crc32.Castagnoli)}
}

// Put writes a record.
func (w *RecordWriter) Put(r *Record) error {
	// head gets the length, the body without Data, and the checksum. Data may be large, and is not copied.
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

// RecordReader reads records from a buffered stream.
type RecordReader struct {
	from  io.Reader
	table *crc32.Table
	crc   uint32
	buf   []byte
}

// NewRecordReader reads a stream from its start.
func NewRecordReader(from io.Reader) *RecordReader {
	return &RecordReader{from: from, table: crc32.MakeTable(crc32.Castagnoli)}
}

// Next returns the next record, after validating its fields. Every stream ends with an explicit record, so the end of
// the input is reported as damage.
func (r *RecordReader) Next() (*Record, error) {
	if err := r.read(4); err != nil {
		return nil, err
	}
	length := int(binary.BigEndian.Uint32(r.buf))
	if length > maxBody {
		return nil, fmt.Errorf("%w: a record of %d bytes", ErrRecordDamaged, length)
	}
	if err := r.read(length + 4); err != nil {
		return nil, err
	}
	r.crc = crc32.Update(r.crc, r.table, r.buf[:length])
	if r.crc != binary.BigEndian.Uint32(r.buf[length:]) {
		return nil, fmt.Errorf("%w: wrong checksum", ErrRecordDamaged)
	}
	return DecodeRecord(r.buf[:length])
}

func (r *RecordReader) read(n int) error {
	r.buf = slices.Grow(r.buf[:0], n)[:n]
	_, err := io.ReadFull(r.from, r.buf)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it is truncated", ErrRecordDamaged)
	}
	return err
}
