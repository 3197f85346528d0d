package rootfs

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"io"
	"time"

	"skep/exec/layers"
)

// Sink takes files one by one, as the entries of a tar. It may change the header. content has
// h.Size bytes, and may be nil if that is 0.
type Sink func(h *tar.Header, content io.Reader) error

// WriteTar writes the entries that fill passes to its sink as a tar.
func WriteTar(w io.Writer, fill func(Sink) error) error {
	buffered := bufio.NewWriterSize(w, 64<<10)
	t := tar.NewWriter(buffered)
	err := fill(func(h *tar.Header, content io.Reader) error {
		if h.Format != tar.FormatPAX { // the writer would round, also into the future
			h.ModTime = h.ModTime.Truncate(time.Second)
		}
		if err := t.WriteHeader(h); err != nil {
			return err
		}
		return copyContent(t, h, content)
	})
	if err != nil {
		return err
	}
	return errors.Join(t.Close(), buffered.Flush())
}

func copyContent(w io.Writer, h *tar.Header, content io.Reader) error {
	if h.Typeflag != tar.TypeReg || h.Size == 0 {
		return nil
	}
	n, err := io.CopyN(w, content, h.Size)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return invalid("%s ends after %d of its %d bytes", h.Name, n, h.Size)
	}
	return err
}

// ReadTar passes the entries of a tar to a sink. The tar is plain, or compressed by gzip,
// bzip2, xz or zstd.
func ReadTar(ctx context.Context, r io.Reader, to Sink) error {
	plain, done, err := layers.Decompress(r, layers.DefaultLimits().Window)
	if err != nil {
		return badArchive(err)
	}
	defer done()
	for t := tar.NewReader(plain); ctx.Err() == nil; {
		var h *tar.Header
		if h, err = t.Next(); errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, plain) // the checksum is at the end
			return badArchive(err)
		}
		if err != nil {
			return badArchive(err)
		}
		switch h.Typeflag {
		case tar.TypeXGlobalHeader:
			continue
		case tar.TypeGNUSparse, tar.TypeCont:
			h.Typeflag = tar.TypeReg
		}
		if err = to(h, t); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// IsTar reports whether r begins with an entry that [ReadTar] can read.
func IsTar(ctx context.Context, r io.Reader) bool {
	found := errors.New("found")
	return errors.Is(ReadTar(ctx, r, func(*tar.Header, io.Reader) error { return found }), found)
}

func badArchive(err error) error {
	if err == nil {
		return nil
	}
	return invalid("read archive: %w; want a tar, plain or compressed by gzip, bzip2, xz or zstd", err)
}
