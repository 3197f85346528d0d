package registry

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/store/errkind"
)

// idle is how long a blob's transfer may stall, and a manifest may take, before it is requested
// again.
const idle = time.Minute

// Bytes reads a small blob and verifies it.
func (r *Repository) Bytes(ctx context.Context, desc ocispec.Descriptor) ([]byte, error) {
	if desc.Size > maxManifest {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "blob %s is larger than %d bytes", desc.Digest, maxManifest)
	}
	blob, err := r.Blob(ctx, desc)
	if err != nil {
		return nil, err
	}
	defer blob.Close()
	b, err := io.ReadAll(io.LimitReader(blob, desc.Size+1))
	if err != nil {
		return nil, fmt.Errorf("read blob %s: %w", desc.Digest, err)
	}
	if got := digest.FromBytes(b); got != desc.Digest {
		return nil, errkind.Errorf(errdefs.ErrDataLoss, "blob %s: its content has the digest %s", desc.Digest, got)
	}
	return b, nil
}

// Blob opens a blob. The reader requests the rest when a transfer breaks off. It does not
// verify.
func (r *Repository) Blob(ctx context.Context, desc ocispec.Descriptor) (io.ReadCloser, error) {
	if Embedded(desc) {
		return io.NopCloser(bytes.NewReader(desc.Data)), nil
	}
	b := &blob{ctx: ctx, r: r, desc: desc}
	if err := b.open(); err != nil {
		return nil, r.explainBlob(desc.Digest, err)
	}
	return b, nil
}

// Embedded reports whether a descriptor has its content in Data. The registry then need not have it.
func Embedded(desc ocispec.Descriptor) bool {
	return int64(len(desc.Data)) == desc.Size && digest.FromBytes(desc.Data) == desc.Digest
}

// blob is the body of a blob. It may come in several responses.
type blob struct {
	ctx  context.Context //nolint:containedctx // of the call that opened the blob, which ends its reading
	r    *Repository
	desc ocispec.Descriptor

	n      int64 // bytes read
	broken int   // how often it broke off since there was progress
	from   *endpoint
	body   io.ReadCloser
	cancel context.CancelFunc
	timer  *time.Timer
}

// open requests the blob from the n-th byte on.
func (b *blob) open() error {
	return b.r.each(b.ctx, func(_ context.Context, e *endpoint, client *http.Client) error {
		ctx, cancel := context.WithCancel(b.ctx)
		body, err := b.request(ctx, e, client)
		if err != nil {
			cancel()
			return err
		}
		b.body, b.cancel, b.from = body, cancel, e
		b.timer = time.AfterFunc(idle, cancel)
		return nil
	})
}

func (b *blob) request(ctx context.Context, e *endpoint, client *http.Client) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, e.url("blobs", b.desc.Digest.String()).String(), nil)
	if err != nil {
		return nil, err
	}
	if b.n > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", b.n, b.desc.Size-1))
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	if err := transport.CheckError(resp, http.StatusOK, http.StatusNonAuthoritativeInfo, http.StatusPartialContent); err != nil {
		_ = resp.Body.Close()
		return nil, err
	}
	ranged := resp.StatusCode == http.StatusPartialContent || strings.HasPrefix(resp.Header.Get("Content-Range"), fmt.Sprintf("bytes %d-", b.n))
	if b.n > 0 && !ranged { // the server does not support ranges
		if _, err := io.CopyN(io.Discard, resp.Body, b.n); err != nil {
			_ = resp.Body.Close()
			return nil, err
		}
	}
	return resp.Body, nil
}

func (b *blob) Read(p []byte) (int, error) {
	for {
		n, err := b.body.Read(p)
		b.n += int64(n)
		if n > 0 {
			b.broken = 0
			b.timer.Reset(idle)
		}
		cut := err == io.EOF && b.n < b.desc.Size
		if err == nil || (err == io.EOF && !cut) || b.ctx.Err() != nil || b.broken >= attempts {
			if cut {
				err = io.ErrUnexpectedEOF
			}
			return n, err
		}
		if n > 0 {
			return n, nil // the error comes again
		}
		b.broken++
		b.from.gone.Store(true) // a mirror is not used for the rest
		b.stop()
		if werr := backoff(b.ctx, b.broken); werr != nil {
			return 0, werr
		}
		if err := b.open(); err != nil {
			return 0, err
		}
	}
}

func (b *blob) stop() {
	b.timer.Stop()
	b.cancel()
	_ = b.body.Close()
}

// Close ends the transfer.
func (b *blob) Close() error {
	b.stop()
	return nil
}
