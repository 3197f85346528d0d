package images

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/images/catalog"
	"skep/exec/layers"
)

// IsHello reports whether a name means the built-in image, and there is one.
func (s *Store) IsHello(named reference.Named) bool {
	return named.Name() == HelloName && s.config.Hello() != ""
}

// MakeHello makes the built-in image and gives it the name. The image depends only on the
// bytes of the binary, so all nodes of the same version have the same one. The layer's blob
// is made when it is saved, pushed or fetched by another node (see [Store.LayerBlob]).
func (s *Store) MakeHello(ctx context.Context, named reference.Named) (catalog.Record, error) {
	binary := s.config.Hello()
	lease := s.blobs.Lease()
	defer lease.Release()

	layer, err := DescribeHelloLayer(ctx, binary)
	if err != nil {
		return catalog.Record{}, fmt.Errorf("make %s: %w", HelloName, err)
	}
	lease.Hold(layer.Digest)
	config, err := json.Marshal(HelloConfig(layer.Digest))
	if err != nil {
		return catalog.Record{}, err
	}
	body, err := json.Marshal(ocispec.Manifest{
		Versioned: specs.Versioned{SchemaVersion: 2},
		MediaType: ocispec.MediaTypeImageManifest,
		Config: ocispec.Descriptor{
			MediaType: ocispec.MediaTypeImageConfig, Digest: digest.FromBytes(config), Size: int64(len(config)),
		},
		Layers: []ocispec.Descriptor{layer},
	})
	if err != nil {
		return catalog.Record{}, err
	}
	target := digest.FromBytes(body)
	if d := catalog.DigestOf(named); d != "" && d != target {
		return catalog.Record{}, catalog.NotFound(reference.FamiliarString(named))
	}
	lease.Hold(digest.FromBytes(config), target)
	for _, b := range [][]byte{config, body} {
		if _, err = s.blobs.Write(b); err != nil {
			return catalog.Record{}, fmt.Errorf("make %s: %w", HelloName, err)
		}
	}
	err = s.layers.Make(ctx, layer.Digest, func(root string) (layers.Info, error) {
		return layers.Info{Size: layer.Size}, PlaceHelloBinary(binary, filepath.Join(root, "skep"))
	})
	if err != nil {
		return catalog.Record{}, fmt.Errorf("make %s: %w", HelloName, err)
	}
	rec := catalog.Record{
		Target:   ocispec.Descriptor{MediaType: ocispec.MediaTypeImageManifest, Digest: target, Size: int64(len(body))},
		Manifest: target,
		Config:   digest.FromBytes(config),
		Tagged:   time.Now(),
	}
	keys := []string{catalog.DigestKey(named, target)}
	if tag := catalog.TagOf(named); tag != "" && catalog.DigestOf(named) == "" {
		keys = append(keys, catalog.TagKey(named, tag))
	}
	return rec, s.Commit(rec, keys...)
}

// keepHello makes the blob of skep/hello's layer from the unpacked layer.
func (s *Store) keepHello(ctx context.Context, diffID digest.Digest) error {
	w, err := s.blobs.Writer(diffID, -1)
	if err != nil {
		return err
	}
	defer w.Close()
	if _, err = WriteHelloLayer(ctx, w, filepath.Join(s.layers.Path(diffID), "skep")); err != nil {
		return fmt.Errorf("make layer %s: %w", diffID, err)
	}
	_, _, err = w.Commit()
	return err
}

// FindOrMake is [catalog.Catalog.Find], but makes skep/hello if that is missing.
func (s *Store) FindOrMake(ctx context.Context, ref string) (catalog.Record, error) {
	rec, _, err := s.state.Load().Find(ref)
	if err == nil || !errors.Is(err, errdefs.ErrNotFound) {
		return rec, err
	}
	named, parseErr := catalog.ParseName(ref)
	if parseErr != nil || !s.IsHello(named) {
		return catalog.Record{}, err
	}
	return s.MakeHello(ctx, named)
}
