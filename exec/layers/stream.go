package layers

import (
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
)

// Read-ahead between decompression with hashing and the creation of files.
const (
	chunkSize = 256 << 10
	chunks    = 8
)

// stream is the uncompressed tar of a layer, decompressed, counted and hashed
// in a goroutine of its own a few chunks ahead of its reader.
type stream struct {
	limits Limits
	total  int64 // written by pump only, until done is closed
	hash   hash.Hash

	full, empty chan []byte
	done        chan struct{} // pump returned; err, total and hash are final
	err         error         // nil at the end of the source
	cancel      context.CancelFunc

	current, rest []byte
}

// decoder is [Decompress] or [uncompressed].
type decoder func(r io.Reader, window uint64) (plain io.Reader, release func(), err error)

// uncompressed is for a source that is known to be a plain tar, whose first file name could look like the header of a
// compressed stream.
func uncompressed(r io.Reader, _ uint64) (io.Reader, func(), error) { return r, func() {}, nil }

// Plain returns the uncompressed content of r within limits. Another goroutine reads ahead
// until Close.
func Plain(ctx context.Context, r io.Reader, limits Limits) io.ReadCloser {
	return newStream(ctx, r, Decompress, limits, nil, io.Discard)
}

// newStream starts reading src. The hash may be nil. Each chunk is first written to meter, which may refuse it.
func newStream(ctx context.Context, src io.Reader, decode decoder, limits Limits, h hash.Hash, meter io.Writer) *stream {
	ctx, cancel := context.WithCancel(ctx)
	s := &stream{
		limits: limits, hash: h, cancel: cancel,
		full: make(chan []byte, chunks), empty: make(chan []byte, chunks), done: make(chan struct{}),
	}
	for range chunks {
		s.empty <- make([]byte, chunkSize)
	}
	// The caller of Read runs in a thread with another root. The source must be read in a
	// normal thread, because it may open files and connections.
	go func() {
		defer close(s.done)
		defer close(s.full)
		s.err = s.pump(ctx, src, decode, meter)
	}()
	return s
}

// pump decompresses the source into full.
func (s *stream) pump(ctx context.Context, src io.Reader, decode decoder, meter io.Writer) error {
	r, closer, err := decode(src, s.limits.Window)
	if err != nil {
		return err
	}
	defer closer()
	for {
		var buf []byte
		select {
		case buf = <-s.empty:
		case <-ctx.Done():
			return ctx.Err()
		}
		n, err := fill(r, buf[:chunkSize])
		if s.hash != nil {
			s.hash.Write(buf[:n])
		}
		s.total += int64(n)
		if s.total > s.limits.Bytes {
			return refuse("larger than %d bytes", s.limits.Bytes)
		}
		if _, err := meter.Write(buf[:n]); err != nil {
			return err
		}
		if n > 0 {
			s.full <- buf[:n] // as many places as buffers: never blocks
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read: %w", err)
		}
	}
}

// fill is io.ReadFull, but returns the errors of r unchanged: a source that broke off must not
// look like one that ended.
func fill(r io.Reader, p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var m int
		m, err = r.Read(p[n:])
		n += m
	}
	return n, err
}

func (s *stream) Read(p []byte) (int, error) {
	if len(s.rest) == 0 {
		if s.current != nil {
			s.empty <- s.current
			s.current = nil
		}
		buf, ok := <-s.full
		if !ok {
			<-s.done
			if s.err != nil {
				return 0, s.err
			}
			return 0, io.EOF
		}
		s.current, s.rest = buf, buf
	}
	n := copy(p, s.rest)
	s.rest = s.rest[n:]
	return n, nil
}

// failed returns the error of the source, if it has ended: a tar reader may hide it.
func (s *stream) failed() error {
	select {
	case <-s.done:
		return s.err
	default:
		return nil
	}
}

// Close ends the pump and waits for it.
func (s *stream) Close() error {
	s.cancel()
	<-s.done
	return nil
}
