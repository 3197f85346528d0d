package appliance

import (
	"context"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/appliance/wire"
	"skep/exec/images"
)

// sendImages sends the leader this node's images, all of them first and then what
// changes, until ctx ends.
func sendImages(s *images.Store) func(ctx context.Context, send func(*wire.ImageInventory) error) error {
	return func(ctx context.Context, send func(*wire.ImageInventory) error) error {
		var sent map[digest.Digest]wire.Image
		for {
			now, changed := imageInventory(s)
			for _, h := range wire.InventoryMessages(sent, now) {
				if err := send(h); err != nil {
					return err
				}
			}
			sent = now
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-changed:
			}
		}
	}
}

// imageInventory returns the images of this node by digest, as the leader gets them, and a
// channel that closes when they may have changed.
func imageInventory(s *images.Store) (map[digest.Digest]wire.Image, <-chan struct{}) {
	held, changed := s.Inventory()
	images := make(map[digest.Digest]wire.Image, len(held))
	for _, h := range held {
		images[h.Target.Digest] = wire.Image{
			// The other fields steer nothing, and cost frames.
			Descriptor: ocispec.Descriptor{MediaType: h.Target.MediaType, Digest: h.Target.Digest, Size: h.Target.Size, Annotations: h.Target.Annotations},
			Names:      h.Names,
			Platforms:  h.Platforms,
		}
	}
	return images, changed
}
