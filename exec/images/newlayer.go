package images

import (
	"bufio"
	"context"
	"errors"
	"io"
	"sync/atomic"

	"github.com/klauspost/pgzip"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/content"
	"skep/exec/images/catalog"
	"skep/exec/layers"
)

const (
	layerBuffer = 256 << 10
	// layerLevel compresses programs in 0.57 of the time of the default level, and makes them 9% larger.
	layerLevel = 2
)

// Layer is an unpacked layer with its blob. The build cache stores it as JSON.
type Layer struct {
	DiffID digest.Digest
	Blob   ocispec.Descriptor
}

// Hold adds a layer to the workspace, and reports whether the store still has it.
func (w *Workspace) Hold(l Layer) bool {
	w.lease.Hold(l.DiffID, l.Blob.Digest)
	info, err := w.s.layers.Info(l.DiffID)
	w.lease.Hold(info.Blob)
	return err == nil && w.s.blobs.Has(l.Blob.Digest)
}

// Size returns the bytes of a layer's files and of its blob.
func (w *Workspace) Size(l Layer) int64 { return w.s.unpackedSize(l.DiffID) + l.Blob.Size }

// layer holds an unpacked layer, with the given blob or else the one that the store has.
func (w *Workspace) layer(ctx context.Context, diffID digest.Digest, blob ocispec.Descriptor) (Layer, error) {
	w.Hold(Layer{diffID, blob})
	f, blob, err := w.s.LayerBlob(ctx, diffID, blob)
	if err != nil {
		return Layer{}, err
	}
	defer f.Close()
	blob.MediaType, err = layerType(f)
	return Layer{diffID, blob}, err
}

// AddLayer stores the tar that write writes. It is unpacked like a layer that was pulled, so
// every other node accepts it and gets the same files.
func (w *Workspace) AddLayer(ctx context.Context, write func(io.Writer) error) (Layer, error) {
	blob, err := w.s.blobs.Writer("", -1)
	if err != nil {
		return Layer{}, err
	}
	defer blob.Close()
	buffered := bufio.NewWriterSize(w.s.Meter(ctx).Before(blob), layerBuffer)
	sink := &blobSink{Counter: content.Counter{W: buffered}}
	m := &layerMeter{limits: w.s.config.Limits, sink: sink}
	z, _ := pgzip.NewWriterLevel(sink, layerLevel) // the level is valid
	defer z.Close()
	diffID := digest.SHA256.Digester()
	early := startEarlyUnpack(ctx, w.s.layers, earlyLimit(w.s.config.Dir))
	err = write(io.MultiWriter(m, z, diffID.Hash(), early))
	staged := early.finish(err)
	if err != nil {
		return Layer{}, err
	}
	if staged != nil {
		defer staged.Close()
	}
	if err = errors.Join(z.Close(), buffered.Flush()); err != nil {
		return Layer{}, err
	}
	l := Layer{diffID.Digest(), ocispec.Descriptor{MediaType: ocispec.MediaTypeImageLayerGzip, Digest: blob.Digest(), Size: sink.N}}
	if !w.Hold(l) {
		_, _, err = blob.Commit()
	}
	if err != nil {
		return Layer{}, err
	}
	if staged == nil {
		return l, w.s.UnpackBlob(ctx, l.DiffID, l.Blob, nil)
	}
	return l, staged.Commit(ctx, l.DiffID, l.Blob.Digest)
}

// blobSink takes the output of pgzip, and keeps a failure from it: after one, pgzip's Close would leave a goroutine
// running. The writer that it wraps returns that error again when it is flushed.
type blobSink struct {
	content.Counter
	failure atomic.Pointer[error]
}

func (s *blobSink) Write(p []byte) (int, error) {
	if _, err := s.Counter.Write(p); err != nil {
		s.failure.Store(&err)
	}
	return len(p), nil
}

// layerMeter ends a new layer that exceeds the limits, or whose blob cannot be written.
type layerMeter struct {
	limits layers.Limits
	plain  int64
	sink   *blobSink
}

func (m *layerMeter) Write(p []byte) (int, error) {
	if err := m.sink.failure.Load(); err != nil {
		return 0, *err
	}
	if m.plain += int64(len(p)); m.plain > m.limits.Bytes {
		return 0, catalog.InvalidDocument("a layer is larger than %d bytes", m.limits.Bytes)
	}
	return len(p), nil
}
