package diskimage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/klauspost/compress/zstd"

	"skep/appliance/boot/gpt"
)

// zstdMagic is the beginning of a compressed image.
var zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}

// Compressed reports whether a file is compressed with zstd.
func Compressed(f io.ReaderAt) bool {
	b := make([]byte, len(zstdMagic))
	_, err := f.ReadAt(b, 0)
	return err == nil && bytes.Equal(b, zstdMagic)
}

// open opens an image and decompresses it while it is read.
func open(path string) (io.ReadCloser, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if !Compressed(f) {
		return f, nil
	}
	d, err := zstd.NewReader(f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return unpacker{d.IOReadCloser(), f}, nil
}

type unpacker struct {
	io.ReadCloser
	file *os.File
}

func (u unpacker) Close() error { return errors.Join(u.ReadCloser.Close(), u.file.Close()) }

// Measure reads a whole image and returns its size, or an error if it is not
// valid. It tries the files on the image's first part in memory.
func Measure(ctx context.Context, image string, files []File, check func([]string) error) (int64, error) {
	from, err := open(image)
	if err != nil {
		return 0, err
	}
	defer func() { _ = from.Close() }()
	// SWARM-CONFIG is the first partition.
	head, err := io.ReadAll(io.LimitReader(cancellable{ctx, from}, 1<<20+maxVolume))
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", image, err)
	}
	rest, err := io.Copy(io.Discard, cancellable{ctx, from})
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", image, err)
	}
	size := int64(len(head)) + rest
	if err := Configure(memory(head), size, files, check); err != nil {
		return 0, fmt.Errorf("%s: %w", image, err)
	}
	return size, nil
}

// memory is the beginning of a disk.
type memory []byte

func (m memory) ReadAt(p []byte, at int64) (int, error) { return bytes.NewReader(m).ReadAt(p, at) }

func (m memory) WriteAt(p []byte, at int64) (int, error) { return copy(m[at:], p), nil }

// Write copies an image to the beginning of a file or disk and adds files to it.
func Write(ctx context.Context, image string, to *os.File, files []File, check func([]string) error) error {
	from, err := open(image)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	size, err := io.CopyBuffer(struct{ io.Writer }{to}, cancellable{ctx, from}, make([]byte, 1<<20))
	if err != nil {
		return fmt.Errorf("write %s: %w", to.Name(), err)
	}
	if err = Configure(to, size, files, check); err != nil {
		return err
	}
	// A machine tells the disk that it started from by these GUIDs.
	table, err := gpt.Read(to, size, 512)
	if err != nil {
		return err
	}
	table.Renew()
	if err := errors.Join(table.Write(to), to.Sync()); err != nil {
		return fmt.Errorf("write %s: %w", to.Name(), err)
	}
	return nil
}

// cancellable is a reader that fails after ctx ends.
type cancellable struct {
	ctx context.Context //nolint:containedctx // io.Reader has no parameter for it
	io.Reader
}

func (c cancellable) Read(p []byte) (int, error) {
	if c.ctx.Err() != nil {
		return 0, context.Cause(c.ctx)
	}
	return c.Reader.Read(p)
}
