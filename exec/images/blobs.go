package images

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/content"
	"skep/exec/layers"
	"skep/store/errkind"
)

// UnpackBlob unpacks a layer from its blob in the store.
func (s *Store) UnpackBlob(ctx context.Context, diffID digest.Digest, desc ocispec.Descriptor, step func(int64)) error {
	err := s.layers.Unpack(ctx, diffID, desc.Digest, func() (io.ReadCloser, error) {
		f, err := s.blobs.Reader(desc.Digest)
		if err != nil {
			return nil, err
		}
		return content.WithProgress(f, step), nil
	})
	if err != nil && ctx.Err() == nil {
		if err := s.blobs.Verify(desc.Digest); err != nil {
			return err
		}
	}
	return err
}

// KeepBlob stores a blob without unpacking it.
func (s *Store) KeepBlob(ctx context.Context, desc ocispec.Descriptor, src io.Reader, step func(int64)) error {
	w, err := s.blobs.Writer(desc.Digest, desc.Size)
	if err != nil {
		return err
	}
	defer w.Close()
	if _, err = io.Copy(s.Meter(ctx).Before(w), content.WithProgress(io.NopCloser(content.WithContext(ctx, src)), step)); err != nil {
		return err
	}
	_, _, err = w.Commit()
	return err
}

// LayerBlob opens the blob of an image's layer. If the store does not have it, it opens that of
// another image with the same layer; skep/hello's is made. It returns the descriptor of the
// blob that it opened.
func (s *Store) LayerBlob(ctx context.Context, diffID digest.Digest, desc ocispec.Descriptor) (*os.File, ocispec.Descriptor, error) {
	if f, err := s.blobs.Reader(desc.Digest); err == nil {
		return f, desc, nil
	}
	info, err := s.layers.Info(diffID)
	if err != nil {
		return nil, desc, err
	}
	if info.Blob != "" {
		return s.OtherBlob(info.Blob, desc)
	}
	if err = s.keepHello(ctx, diffID); err != nil {
		return nil, desc, err
	}
	f, err := s.blobs.Reader(desc.Digest)
	return f, desc, err
}

// OtherBlob opens a blob of the layer in another compression than the descriptor's.
func (s *Store) OtherBlob(d digest.Digest, desc ocispec.Descriptor) (*os.File, ocispec.Descriptor, error) {
	f, err := s.blobs.Reader(d)
	if err != nil {
		return nil, desc, err
	}
	fi, err := f.Stat()
	if err != nil {
		return nil, desc, errors.Join(err, f.Close())
	}
	desc.Digest, desc.Size = d, fi.Size()
	if desc.MediaType, err = layerType(f); err != nil {
		return nil, desc, errors.Join(err, f.Close())
	}
	return f, desc, nil
}

// layerType returns the media type of a layer by its first bytes. It does not move f.
func layerType(f *os.File) (string, error) {
	magic := make([]byte, 4)
	n, err := f.ReadAt(magic, 0)
	if err != nil && err != io.EOF {
		return "", err
	}
	return layerTypeOf(magic[:n]), nil
}

func layerTypeOf(magic []byte) string {
	switch {
	case len(magic) >= 2 && magic[0] == 0x1f && magic[1] == 0x8b:
		return ocispec.MediaTypeImageLayerGzip
	case string(magic) == "\x28\xb5\x2f\xfd":
		return ocispec.MediaTypeImageLayerZstd
	}
	return ocispec.MediaTypeImageLayer
}

// unpackMissing unpacks missing layers again from their blobs.
func (s *Store) unpackMissing(ctx context.Context, img Image) error {
	for i, diffID := range img.Spec.RootFS.DiffIDs {
		if s.layers.Has(diffID) {
			continue
		}
		desc := img.Content.Layers[i]
		if !s.blobs.Has(desc.Digest) {
			return errkind.Errorf(errdefs.ErrNotFound, "layer %s of image %s is missing, pull it again", diffID, img.Config)
		}
		if err := s.UnpackBlob(ctx, diffID, desc, nil); err != nil {
			return err
		}
	}
	return nil
}

// Blobs returns the store's blobs. A sweep removes a blob that neither an image nor a lease holds.
func (s *Store) Blobs() *content.Store { return s.blobs }

// Layers returns the store's unpacked layers. They are swept like its blobs.
func (s *Store) Layers() *layers.Store { return s.layers }

// Limits returns the limits for unpacking a layer.
func (s *Store) Limits() layers.Limits { return s.config.Limits }
