package record

import (
	"bufio"
	"errors"
	"io"
	"math"
	"os"
)

const fileBuffer = 64 << 10

// File is a stream on disk that is being written.
type File struct {
	file   *os.File
	buf    *bufio.Writer
	writer *Writer
}

// CreateFile begins a stream in a file that does not exist. Each write is announced to spend,
// which can refuse it.
func CreateFile(path string, spend func(bytes int64) error) (*File, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	buf := bufio.NewWriterSize(metered{file, spend}, fileBuffer)
	return &File{file, buf, NewWriter(buf)}, nil
}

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
func (f *File) Put(r *Record) error { return f.writer.Put(r) }

// End ends the stream.
func (f *File) End() error { return errors.Join(f.Put(&Record{Kind: End}), f.buf.Flush()) }

// Sync makes a stream that has ended durable.
func (f *File) Sync() error { return f.file.Sync() }

// Read returns a new reader of a stream that has ended.
func (f *File) Read() *Reader { return ReadFile(f.file) }

// Close closes the file.
func (f *File) Close() { _ = f.file.Close() }

// ReadFile returns a reader from the start of a file, which does not disturb others.
func ReadFile(file *os.File) *Reader {
	return NewReader(bufio.NewReaderSize(io.NewSectionReader(file, 0, math.MaxInt64), fileBuffer))
}

// Each visits the records before the next End.
func Each(next func() (*Record, error), visit func(*Record) error) error {
	for {
		r, err := next()
		if err != nil || r.Kind == End {
			return err
		}
		if err = visit(r); err != nil {
			return err
		}
	}
}
