package images

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/layers"
)

// SharedImage is an image that other nodes can fetch from this one: all its blobs are in
// the store, or can be made from its files.
type SharedImage struct {
	// Target is the manifest or index that its names refer to. Its annotations are those of
	// package imagetag.
	Target ocispec.Descriptor
	// Names are canonical and have a tag (docker.io/library/nginx:latest).
	Names []string
	// Platforms are those of the target.
	Platforms []ocispec.Platform
}

// Inventory returns the images that other nodes can fetch from this one, ordered by digest,
// and a channel that is closed when they may have changed. The caller must not modify them.
func (s *Store) Inventory() ([]SharedImage, <-chan struct{}) {
	h := s.inventory()
	return h.images, h.of.replaced
}

// Blob opens a blob of an image of the inventory, or its signatures. It refuses all other
// blobs. A blob that is being read may be removed meanwhile.
func (s *Store) Blob(ctx context.Context, d digest.Digest) (*os.File, error) {
	diffID, ok := s.inventory().blobs[d]
	if !ok {
		return s.signaturesBlob(d)
	}
	lease := s.blobs.Lease()
	defer lease.Release() // an open file stays readable
	lease.Hold(d)
	f, err := s.blobs.Reader(d)
	if err == nil || diffID == "" || !errors.Is(err, errdefs.ErrNotFound) {
		return f, err
	}
	if err = s.makeBlob(ctx, diffID); err != nil {
		return nil, err
	}
	return s.blobs.Reader(d)
}

// inventory is the shared images of one state.
type inventory struct {
	of     *state
	images []SharedImage
	items  map[digest.Digest]inventoryItem // by target
	// blobs are all blobs of the images. The value is the diffID if the blob can be made
	// from the unpacked layer, else it is empty.
	blobs map[digest.Digest]digest.Digest
}

// inventoryItem is a complete image. It stays complete as long as the state has it.
type inventoryItem struct {
	of        record
	platforms []ocispec.Platform
	blobs     map[digest.Digest]digest.Digest
}

func (s *Store) inventory() *inventory {
	st, before := s.state.Load(), s.currentInventory.Load()
	if before == nil {
		before = &inventory{}
	}
	if before.of == st {
		return before
	}
	h := &inventory{of: st, items: map[digest.Digest]inventoryItem{}, blobs: map[digest.Digest]digest.Digest{}}
	for _, target := range st.sortedTargets() {
		rec := st.Images[target]
		i, ok := before.items[target]
		if !ok || i.of.Manifest != rec.Manifest || i.of.Config != rec.Config {
			if i, ok = s.inventoryItem(rec); !ok {
				continue
			}
		}
		h.items[target] = i
		maps.Copy(h.blobs, i.blobs)
		names := slices.DeleteFunc(st.names(target), func(key string) bool { return strings.Contains(key, "@") })
		rec.Target.Annotations = st.annotations(rec, names)
		h.images = append(h.images, SharedImage{Target: rec.Target, Names: names, Platforms: i.platforms})
	}
	s.currentInventory.Store(h)
	return h
}

// inventoryItem returns an image for the inventory, if it is complete.
func (s *Store) inventoryItem(rec record) (inventoryItem, bool) {
	img, err := s.open(rec)
	if err != nil {
		return inventoryItem{}, false
	}
	target, err := s.local(rec)
	if err != nil {
		return inventoryItem{}, false
	}
	i := inventoryItem{of: rec, platforms: target.Platforms, blobs: map[digest.Digest]digest.Digest{
		rec.Target.Digest: "", rec.Manifest: "", rec.Config: "",
	}}
	for _, index := range rec.Via {
		i.blobs[index] = ""
	}
	for n, l := range img.manifest.Layers {
		diffID := img.config.RootFS.DiffIDs[n]
		switch {
		case s.canMake(diffID, l.Digest):
			i.blobs[l.Digest] = diffID
		case s.blobs.Has(l.Digest):
			i.blobs[l.Digest] = ""
		default:
			return inventoryItem{}, false
		}
	}
	return i, true
}

// canMake reports whether a layer's blob can be made: it is not compressed, and the layer is
// that of skep/hello or has a compressed blob in the store.
func (s *Store) canMake(diffID, blob digest.Digest) bool {
	if diffID != blob {
		return false
	}
	info, err := s.layers.Info(diffID)
	return err == nil && (info.Blob == "" || s.blobs.Has(info.Blob))
}

// makeBlob makes the blob of a layer that is not compressed; one at a time.
func (s *Store) makeBlob(ctx context.Context, diffID digest.Digest) error {
	select {
	case s.making <- struct{}{}:
		defer func() { <-s.making }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if s.blobs.Has(diffID) {
		return nil
	}
	info, err := s.layers.Info(diffID)
	if err != nil {
		return err
	}
	if info.Blob == "" {
		return s.keepHello(ctx, diffID)
	}
	f, err := s.blobs.Reader(info.Blob)
	if err != nil {
		return err
	}
	defer f.Close()
	plain := layers.Plain(ctx, f, s.config.Limits)
	defer plain.Close()
	return s.keepBlob(ctx, ocispec.Descriptor{Digest: diffID, Size: -1}, plain, nil)
}
