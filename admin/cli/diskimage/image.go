package diskimage

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"os"

	"github.com/klauspost/compress/zstd"
)

// Image is an image of the OS, with the files that its copies get.
type Image struct {
	// ISO is set if it is the ISO and not a disk image.
	ISO bool
	// Size is how many bytes a copy has. [Image.Measure] sets it.
	Size int64

	file  *os.File
	files []File
	check func(names []string) error
}

// Open opens an image: raw, compressed with zstd, qcow2, or the ISO. Before a copy
// is written, check is called with the names of all files that it will have.
func Open(path string, files []File, check func(names []string) error) (*Image, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	return &Image{ISO: !Compressed(f) && isISO(f), file: f, files: files, check: check}, nil
}

// Close closes the image's file.
func (m *Image) Close() error { return m.file.Close() }

// Compressed reports whether a file is compressed with zstd.
func Compressed(f io.ReaderAt) bool { return beginsWith(f, "\x28\xb5\x2f\xfd") }

func beginsWith(f io.ReaderAt, magic string) bool {
	b := make([]byte, len(magic))
	_, err := f.ReadAt(b, 0)
	return err == nil && string(b) == magic
}

// read returns the bytes for a copy, from the beginning.
func (m *Image) read() (io.ReadCloser, error) {
	if m.ISO {
		volume, archive, err := mergeISO(m.file, m.files, m.check)
		return io.NopCloser(io.MultiReader(io.NewSectionReader(m.file, 0, volume), bytes.NewReader(archive))), err
	}
	disk, size, err := InFile(m.file)
	if err != nil {
		return nil, err
	}
	if _, ok := disk.(*qcow); ok {
		size = tableEnd(disk, size)
	}
	from := io.NewSectionReader(disk, 0, size)
	if !Compressed(m.file) {
		return io.NopCloser(from), nil
	}
	d, err := zstd.NewReader(from)
	if err != nil {
		return nil, err
	}
	return d.IOReadCloser(), nil
}

// tableEnd returns how large a disk was when its partition table was written. The
// rest of a qcow2 is room that was added later.
func tableEnd(disk io.ReaderAt, size int64) int64 {
	const lastSectorAt = 32
	header := make([]byte, sectorSize)
	if _, err := disk.ReadAt(header, sectorSize); err != nil || !bytes.HasPrefix(header, []byte("EFI PART")) {
		return min(size, 1<<20) // enough to say what is wrong
	}
	if last := binary.LittleEndian.Uint64(header[lastSectorAt:]); last < uint64(size/sectorSize) {
		return int64(last+1) * sectorSize
	}
	return size
}

// Measure reads the whole image and sets its size, or fails if it is not valid. It
// tries the files in memory, and calls count for the bytes that it reads.
func (m *Image) Measure(ctx context.Context, count func(n int64)) error {
	if err := m.measure(ctx, count); err != nil {
		return fmt.Errorf("%s: %w", m.file.Name(), err)
	}
	return nil
}

func (m *Image) measure(ctx context.Context, count func(n int64)) error {
	from, err := m.read()
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	r := watched{ctx, from, count}
	// SWARM-CONFIG is the first partition.
	head, err := io.ReadAll(io.LimitReader(r, 1<<20+maxVolume))
	rest, restErr := io.Copy(io.Discard, r)
	if err = cmp.Or(err, restErr); err != nil {
		return err
	}
	m.Size = int64(len(head)) + rest
	if m.ISO {
		return nil
	}
	return Configure(memory(head), m.Size, m.files, m.check)
}

// memory is the beginning of a disk.
type memory []byte

func (m memory) ReadAt(p []byte, at int64) (int, error) { return bytes.NewReader(m).ReadAt(p, at) }

func (m memory) WriteAt(p []byte, at int64) (int, error) { return copy(m[at:], p), nil }

// watched is a reader that counts, and fails after ctx ends.
type watched struct {
	ctx   context.Context //nolint:containedctx // io.Reader has no parameter for it
	from  io.Reader
	count func(n int64)
}

func (w watched) Read(p []byte) (int, error) {
	if w.ctx.Err() != nil {
		return 0, context.Cause(w.ctx)
	}
	n, err := w.from.Read(p)
	w.count(int64(n))
	return n, err
}
