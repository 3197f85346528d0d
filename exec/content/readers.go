package content

import (
	"context"
	"io"
)

// Counter counts what is written through it.
type Counter struct {
	W io.Writer
	N int64
}

func (c *Counter) Write(p []byte) (int, error) {
	n, err := c.W.Write(p)
	c.N += int64(n)
	return n, err
}

// WithContext returns a reader that fails once ctx has ended.
func WithContext(ctx context.Context, r io.Reader) io.Reader { return &ctxReader{ctx, r} }

type ctxReader struct {
	ctx context.Context //nolint:containedctx // lives as long as one copy
	r   io.Reader
}

func (c *ctxReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}

// WithProgress returns a reader that calls step, unless that is nil, with the number of bytes of
// each read.
func WithProgress(r io.ReadCloser, step func(int64)) io.ReadCloser {
	return &stepReader{ReadCloser: r, step: step}
}

type stepReader struct {
	io.ReadCloser
	step func(int64)
}

func (r *stepReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	if r.step != nil && n > 0 {
		r.step(int64(n))
	}
	return n, err
}
