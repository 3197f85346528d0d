package transfer

import (
	"context"
	"io"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/content"
)

// unpackStream unpacks a layer while its blob arrives, and keeps the blob. The
// blob is verified before the layer is put in place.
func (s *Service) unpackStream(ctx context.Context, diffID digest.Digest, desc ocispec.Descriptor,
	open func(context.Context) (io.ReadCloser, error), step func(int64),
) error {
	return s.layers.Unpack(ctx, diffID, desc.Digest, func() (io.ReadCloser, error) {
		// It is kept packed and unpacked. One that can never fit costs neither a download nor a spare.
		if err := s.store.Meter(ctx)(2 * desc.Size); err != nil {
			return nil, err
		}
		src, err := open(ctx)
		if err != nil {
			return nil, err
		}
		w, err := s.blobs.Writer(desc.Digest, desc.Size)
		if err != nil {
			_ = src.Close()
			return nil, err
		}
		return &tee{src: src, w: w, step: step}, nil
	})
}

// tee writes what is read through it into a blob. At the end of the source the
// blob is verified: a bad one makes the last Read fail.
type tee struct {
	src  io.ReadCloser
	w    *content.Writer
	step func(int64)
	err  error
}

func (t *tee) Read(p []byte) (int, error) {
	if t.err != nil {
		return 0, t.err
	}
	n, err := t.src.Read(p)
	if n > 0 {
		if _, werr := t.w.Write(p[:n]); werr != nil {
			t.err = werr
			return 0, werr
		}
		if t.step != nil {
			t.step(int64(n))
		}
	}
	if err == io.EOF { //nolint:errorlint // a wrapped EOF is not the end
		if _, _, cerr := t.w.Commit(); cerr != nil {
			err = cerr
		}
	}
	t.err = err
	return n, err
}

func (t *tee) Close() error {
	_ = t.w.Close()
	return t.src.Close()
}
