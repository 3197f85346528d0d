package images

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"skep/exec/images/catalog"
	"skep/exec/layers"
	"skep/store/errkind"
)

// MaxSharedNames limits the names of a [SharedImage]. Leaders of all versions ignore an image that has more.
const MaxSharedNames = 128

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
	return h.images, h.of.Replaced()
}

// Blob opens a blob of an image of the inventory, or its signatures. It refuses all other
// blobs. A blob that is being read may be removed meanwhile.
func (s *Store) Blob(ctx context.Context, d digest.Digest) (*os.File, error) {
	diffID, ok := s.inventory().blobs[d]
	if !ok {
		return s.signaturesBlob(d)
	}
	if _, isConfig := s.Catalog().Image(d); isConfig {
		s.delivered.Store(d, nil)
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
	of     *catalog.Catalog
	images []SharedImage
	items  map[digest.Digest]inventoryItem // by target
	// blobs are all blobs of the images. The value is the diffID if the blob can be made
	// from the unpacked layer, else it is empty.
	blobs map[digest.Digest]digest.Digest
}

// inventoryItem is a complete image. It stays complete as long as the state has it.
type inventoryItem struct {
	of        catalog.Record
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
	for _, target := range st.SortedTargets() {
		rec := st.Images[target]
		i, ok := before.items[target]
		if !ok || i.of.Manifest != rec.Manifest || i.of.Config != rec.Config {
			if i, ok = s.inventoryItem(rec); !ok {
				continue
			}
		}
		h.items[target] = i
		maps.Copy(h.blobs, i.blobs)
		names := sharedNames(st, target)
		rec.Target.Annotations = st.Annotations(rec, names)
		h.images = append(h.images, SharedImage{Target: rec.Target, Names: names, Platforms: i.platforms})
	}
	s.currentInventory.Store(h)
	return h
}

// sharedNames returns the newest tags of an image, in order. An image that does not change gets one with each commit.
func sharedNames(st *catalog.Catalog, target digest.Digest) []string {
	names := slices.DeleteFunc(st.KeysOfTarget(target), func(key string) bool { return strings.Contains(key, "@") })
	slices.SortStableFunc(names, func(a, b string) int { return st.Claim(b).At.Compare(st.Claim(a).At) })
	names = names[:min(len(names), MaxSharedNames)]
	slices.Sort(names)
	return names
}

// inventoryItem returns an image for the inventory, if it is complete.
func (s *Store) inventoryItem(rec catalog.Record) (inventoryItem, bool) {
	img, err := s.Read(rec)
	if err != nil {
		return inventoryItem{}, false
	}
	target, err := s.Describe(rec)
	if err != nil {
		return inventoryItem{}, false
	}
	i := inventoryItem{of: rec, platforms: target.Platforms, blobs: map[digest.Digest]digest.Digest{
		rec.Target.Digest: "", rec.Manifest: "", rec.Config: "",
	}}
	for _, index := range rec.Via {
		i.blobs[index] = ""
	}
	for n, l := range img.Content.Layers {
		diffID := img.Spec.RootFS.DiffIDs[n]
		switch {
		case s.CanMake(diffID, l.Digest):
			i.blobs[l.Digest] = diffID
		case s.blobs.Has(l.Digest):
			i.blobs[l.Digest] = ""
		default:
			return inventoryItem{}, false
		}
	}
	return i, true
}

// CanMake reports whether a layer's blob can be made: it is not compressed, and the layer is
// that of skep/hello or has a compressed blob in the store.
func (s *Store) CanMake(diffID, blob digest.Digest) bool {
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
	return s.KeepBlob(ctx, ocispec.Descriptor{Digest: diffID, Size: -1}, plain, nil)
}

// SignaturesKey returns the digest under which nodes request the signatures of a target as a
// blob. It is not that of the content. So every version of the leader relays them.
func SignaturesKey(target digest.Digest) digest.Digest {
	return digest.FromString("signatures of " + target.String())
}

// signaturesBlob returns the list of a key, also an empty one, as a file in memory.
func (s *Store) signaturesBlob(key digest.Digest) (*os.File, error) {
	st := s.state.Load()
	for target, rec := range st.Images {
		if SignaturesKey(target) != key {
			continue
		}
		list, err := json.Marshal(st.Evidence[rec.Config].Signatures)
		if err != nil {
			return nil, err
		}
		const name = "signatures.json"
		fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
		if err != nil {
			return nil, fmt.Errorf("make list of signatures: %w", err)
		}
		f := os.NewFile(uintptr(fd), name)
		if _, err = f.WriteAt(list, 0); err != nil {
			return nil, errors.Join(err, f.Close())
		}
		return f, nil
	}
	return nil, errkind.Errorf(errdefs.ErrNotFound, "no image on this node has blob %s", key)
}
