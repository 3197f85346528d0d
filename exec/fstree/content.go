package fstree

import (
	"errors"
	"io"
	"iter"

	"golang.org/x/sys/unix"
)

const (
	// BlockSize is the unit in which files are compared.
	BlockSize = 16 << 10
	// SpanSize is the most that is read at once.
	SpanSize = 16 * BlockSize
)

// Span is a part of a file: data, or a hole if Data is nil.
type Span struct {
	Offset, Length int64
	Data           []byte
}

// Blocks cuts the data at the multiples of BlockSize in the file.
func (s Span) Blocks() iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		for offset, data := s.Offset, s.Data; len(data) > 0; {
			n := min(int64(len(data)), BlockSize-offset%BlockSize)
			if !yield(offset, data[:n]) {
				return
			}
			offset, data = offset+n, data[n:]
		}
	}
}

// Cut returns the part between two offsets of the file.
func (s Span) Cut(from, to int64) Span {
	if s.Data == nil {
		return Span{Offset: from, Length: to - from}
	}
	return Span{from, to - from, s.Data[from-s.Offset : to-s.Offset]}
}

// Runs visits the longest series of blocks for which differs is true.
func (s Span) Runs(differs func(offset int64, block []byte) bool, visit func(offset int64, data []byte) error) error {
	start := s.Offset
	flush := func(end int64) error {
		if start == end {
			return nil
		}
		return visit(start, s.Data[start-s.Offset:end-s.Offset])
	}
	for offset, block := range s.Blocks() {
		if differs(offset, block) {
			continue
		}
		if err := flush(offset); err != nil {
			return err
		}
		start = offset + int64(len(block))
	}
	return flush(s.Offset + s.Length)
}

// Spans visits a regular file from its start to the size that it had when it was opened. What it has
// lost by shrinking is a hole. The data lies in buf, which has SpanSize bytes.
func (n *Node) Spans(buf []byte, visit func(Span) error) error {
	return n.SpansIn(buf, 0, n.Size, visit)
}

// SpansIn is Spans for the part between two offsets.
func (n *Node) SpansIn(buf []byte, from, to int64, visit func(Span) error) error {
	return n.SpansOf(buf, Between(from, to), visit)
}

// SpansOf is Spans for some parts.
func (n *Node) SpansOf(buf []byte, parts Ranges, visit func(Span) error) (err error) {
	// The search for a hole can pass over the rest of the file, so its answer serves all parts up to there.
	var data Range
	for _, part := range parts {
		for offset := part.From; offset < part.To; {
			if offset >= data.To {
				if data.From, data.To, err = n.extent(offset, End); err != nil {
					return err
				}
			}
			span, err := n.spanAt(buf, Range{offset, part.To}, data)
			if err == nil {
				err = visit(span)
			}
			if err != nil {
				return err
			}
			offset += span.Length
		}
	}
	return nil
}

// spanAt returns the first span of a part. data is the first range of data that does not end before it.
func (n *Node) spanAt(buf []byte, part, data Range) (Span, error) {
	offset := part.From
	if offset < data.From {
		return Span{Offset: offset, Length: min(data.From, part.To) - offset}, nil
	}
	length := min(part.To-offset, data.To-offset, SpanSize-offset%SpanSize)
	read, err := n.Read(buf[:length], offset)
	if shrunk := len(read) == 0; shrunk {
		return Span{Offset: offset, Length: length}, err
	}
	return Span{offset, int64(len(read)), read}, nil
}

// ExpectJumps keeps the kernel from reading more of the file than is asked for.
func (n *Node) ExpectJumps() {
	_ = unix.Fadvise(n.fd, 0, 0, unix.FADV_RANDOM) // It only saves work.
}

// extent returns the first range of data between two offsets, which is empty at limit if there is none.
func (n *Node) extent(offset, limit int64) (start, end int64, err error) {
	if start, err = unix.Seek(n.fd, offset, unix.SEEK_DATA); err == nil {
		end, err = unix.Seek(n.fd, start, unix.SEEK_HOLE)
	}
	if errors.Is(err, unix.ENXIO) {
		return limit, limit, nil
	}
	return min(start, limit), min(end, limit), pathError("seek in", n.Path, err)
}

// Read fills buf, except at the end of the file, and returns the part that it has filled.
func (n *Node) Read(buf []byte, offset int64) ([]byte, error) {
	filled := 0
	for filled < len(buf) {
		count, err := unix.Pread(n.fd, buf[filled:], offset+int64(filled))
		if err != nil {
			return nil, pathError("read", n.Path, err)
		}
		if count == 0 {
			break
		}
		filled += count
	}
	return buf[:filled], nil
}

// Write writes all of data.
func (n *Node) Write(data []byte, offset int64) error {
	for len(data) > 0 {
		count, err := unix.Pwrite(n.fd, data, offset)
		if err == nil && count == 0 {
			err = io.ErrShortWrite
		}
		if err != nil {
			return pathError("write", n.Path, err)
		}
		data, offset = data[count:], offset+int64(count)
	}
	return nil
}

// StartWriting has the disk begin with what was written, so that a later sync has less to wait for.
func (n *Node) StartWriting() {
	_ = unix.SyncFileRange(n.fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE) // The sync reports failures.
}

// Resize sets the size, unless the file has it.
func (n *Node) Resize(size int64) error {
	if n.Size == size {
		return nil
	}
	n.Size = size
	return pathError("resize", n.Path, unix.Ftruncate(n.fd, size))
}

// HasData reports whether a range is more than a hole.
func (n *Node) HasData(offset, length int64) (bool, error) {
	start, _, err := n.extent(offset, offset+length)
	return start < offset+length, err
}

// Punch makes a range a hole, unless it is one.
func (n *Node) Punch(offset, length int64) error {
	limit := offset + length
	start, _, err := n.extent(offset, limit)
	if err != nil || start == limit {
		return err
	}
	err = unix.Fallocate(n.fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, start, limit-start)
	if !errors.Is(err, unix.ENOTSUP) {
		return pathError("punch a hole in", n.Path, err)
	}
	zeros := make([]byte, SpanSize)
	for err = nil; err == nil && start < limit; start += SpanSize {
		err = n.Write(zeros[:min(SpanSize, limit-start)], start)
	}
	return err
}

// CloneRange makes a range share the blocks of the same range of another file. It reports false if the
// file system cannot do that, or not for these bounds.
func (n *Node) CloneRange(from *Node, offset, length int64) bool {
	r := unix.FileCloneRange{Src_fd: int64(from.fd), Src_offset: uint64(offset), Src_length: uint64(length), Dest_offset: uint64(offset)}
	return unix.IoctlFileCloneRange(n.fd, &r) == nil
}

// LinkTo gives the file another name, outside of the tree.
func (n *Node) LinkTo(path string) error {
	return pathError("link", n.Path, unix.Linkat(unix.AT_FDCWD, n.Self(), unix.AT_FDCWD, path, unix.AT_SYMLINK_FOLLOW))
}

// Clone makes the file share the blocks of another. It reports false if the file system cannot do
// that, and the content is undefined then.
func (n *Node) Clone(from *Node) (bool, error) {
	// The last block of the source cannot be cloned into the middle of a file.
	if err := n.Resize(0); err != nil {
		return false, err
	}
	cloned := unix.IoctlFileClone(n.fd, from.fd) == nil
	n.Size = from.Size
	return cloned, pathError("resize", n.Path, unix.Ftruncate(n.fd, from.Size))
}
