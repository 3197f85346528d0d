package images

import (
	"cmp"
	"context"

	"github.com/moby/moby/api/types/image"
	"github.com/opencontainers/go-digest"

	"skep/exec/room"
)

// Meter returns a meter for one stream of writes to the store.
func (s *Store) Meter(ctx context.Context) room.Meter { return s.config.Room.Meter(ctx, s.config.Dir) }

// unpackedSize returns what the files of a layer take on the disk.
func (s *Store) unpackedSize(diffID digest.Digest) int64 {
	info, _ := s.layers.Info(diffID) // a missing layer takes nothing
	return cmp.Or(info.Disk, info.Size)
}

// DiskUsage returns the images with the sizes that they have on the disk, their total, and what a prune of all frees.
func (s *Store) DiskUsage(ctx context.Context) (usage image.DiskUsage, err error) {
	sizes := s.sizes()
	var loaded []Image
	if usage.Items, loaded, err = s.list(ctx, sizes); err != nil {
		return usage, err
	}
	type layer struct {
		size   int64
		images int
		stays  bool
	}
	layers, isNeeded := map[digest.Digest]layer{}, s.needed(ctx, usage.Items)
	footprints := make([]map[digest.Digest]int64, len(usage.Items))
	for i, item := range usage.Items {
		stays := item.Containers > 0 || isNeeded[loaded[i].Config]
		if stays { // a client that works out itself what is reclaimable goes by this
			usage.Items[i].Containers = max(item.Containers, 1)
		}
		footprints[i] = sizes.footprint(loaded[i])
		for diffID, size := range footprints[i] {
			l := layers[diffID]
			layers[diffID] = layer{size: max(l.size, size), images: l.images + 1, stays: l.stays || stays}
		}
	}
	for i := range usage.Items {
		item := &usage.Items[i]
		item.Size, item.SharedSize = 0, 0
		for diffID, size := range footprints[i] {
			item.Size += size
			if layers[diffID].images > 1 {
				item.SharedSize += size
			}
		}
	}
	for _, l := range layers {
		usage.TotalSize += l.size
		if !l.stays {
			usage.Reclaimable += l.size
		}
	}
	return usage, nil
}

// Leftovers returns the bytes that [Store.Sweep] would free, such as the layers of a pull that has failed.
func (s *Store) Leftovers() (bytes int64) {
	live, err := s.live(s.state.Load())
	isLeft := func(d digest.Digest) bool {
		unleased, _ := s.blobs.IfUnleased(d, func() error { return nil })
		return err == nil && !live[d] && unleased
	}
	for d, size := range s.blobs.All() {
		if isLeft(d) {
			bytes += size
		}
	}
	for d := range s.layers.All() {
		if isLeft(d) {
			bytes += s.unpackedSize(d)
		}
	}
	return bytes
}
