package treesync

import (
	"bufio"
	"errors"
	"io"
	"math"
	"os"
)

const fileBuffer = 64 << 10

// RecordFile is a stream of records (record.go) that is written to a file, such as the plan or the journal of a
// transfer. These lists grow with the tree, so they are not kept in memory.
type RecordFile struct {
	file   *os.File
	buf    *bufio.Writer
	writer *RecordWriter
}

// CreateRecordFile begins a stream in a new file. spend is called with the size of each write before it, and can refuse
// it, as when the disk is nearly full.
func CreateRecordFile(path string, spend func(bytes int64) error) (*RecordFile, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	buf := bufio.NewWriterSize(metered{file, spend}, fileBuffer)
	return &RecordFile{file, buf, NewRecordWriter(buf)}, nil
}

// metered is a writer that asks spend before each write.
type metered struct {
	to    io.Writer
	spend func(int64) error
}

func (m metered) Write(p []byte) (int, error) {
	if err := m.spend(int64(len(p))); err != nil {
		return 0, err
	}
	return m.to.Write(p)
}

// Put appends a record.
func (f *RecordFile) Put(r *Record) error { return f.writer.Put(r) }

// End ends the stream.
func (f *RecordFile) End() error { return errors.Join(f.Put(&Record{Kind: KindEnd}), f.buf.Flush()) }

// Sync makes a stream that has ended durable.
func (f *RecordFile) Sync() error { return f.file.Sync() }

// Read returns a new reader of a stream that has ended.
func (f *RecordFile) Read() *RecordReader { return ReadRecordFile(f.file) }

// Close closes the file.
func (f *RecordFile) Close() { _ = f.file.Close() }

// ReadRecordFile returns a reader from the start of a file. It has its own offset, so several can be used at once.
func ReadRecordFile(file *os.File) *RecordReader {
	return NewRecordReader(bufio.NewReaderSize(io.NewSectionReader(file, 0, math.MaxInt64), fileBuffer))
}

// EachRecord visits the records before the next End.
func EachRecord(next func() (*Record, error), visit func(*Record) error) error {
	for {
		r, err := next()
		if err != nil || r.Kind == KindEnd {
			return err
		}
		if err = visit(r); err != nil {
			return err
		}
	}
}
