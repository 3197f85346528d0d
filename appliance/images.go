package appliance

import (
	"context"

	"github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/admin/engine/skepapi"
	"skep/appliance/imagehost"
	"skep/appliance/nodefile/apply"
	"skep/appliance/volumehost"
	"skep/appliance/wire"
	"skep/exec/images"
	"skep/exec/images/transfer"
	"skep/exec/volumes"
)

func (n *node) openImages(context.Context) (err error) {
	// [node.Configure] reports their errors.
	hosts, _ := apply.RegistryHosts(n.cfg.Registries)
	policy, _ := apply.TrustPolicy(n.cfg.Images.Trust)
	n.imageIndex = n.newImageIndex()
	n.releases = imagehost.Releases{Swarm: n.membership, InSwarm: n.inSwarm, Index: n.imageIndex}
	n.images, err = images.Open(images.Config{
		Dir:     n.dir.Join("images"),
		Hello:   func() string { return "/proc/self/exe" }, // also when its path holds a newer one
		InUse:   n.usersOf,
		Needed:  n.releases.Needed,
		Room:    n.room,
		Publish: n.journal.Publish,
		Logger:  n.logger.With("part", "images"),
	})
	if err != nil {
		return err
	}
	n.transfers = transfer.New(n.images, transfer.Config{
		Source:     imageClient(n),
		Registries: hosts,
		Trust:      policy,
		Logger:     n.logger.With("part", "images"),
	})
	n.volumes, err = volumes.Open(volumes.Config{
		Dir: n.dir.Join("volumes"), Publish: n.journal.Publish, InSwarm: n.inSwarm, Node: n.host.Name, Rehearsal: n.membership.Rehearsal,
		Lapsed: closedToWriters(n), Pinned: volumehost.Pinned, CheckDisk: n.disks.Expected.Check, Logger: n.logger.With("part", "volumes"),
	})
	return err
}

// usersOf returns the containers that keep an image from being removed.
func (n *node) usersOf(imageID string) []images.User {
	if n.containers == nil {
		return nil
	}
	return n.containers.ImageUsers(imageID)
}

// preload loads the images that the node file names, unless they are here already.
func (n *node) preload(ctx context.Context) error {
	for _, path := range n.cfg.Images.Preload {
		if err := n.transfers.LoadDir(ctx, path); err != nil {
			// The node works without them. Tasks that need them report it.
			n.logger.ErrorContext(ctx, "could not preload images", "path", path, "err", err)
		}
	}
	return nil
}

// newImageIndex makes the index of the images that the nodes of the swarm have, which is
// filled while this node leads.
func (n *node) newImageIndex() *imagehost.Index {
	return imagehost.NewIndex(imagehost.IndexConfig{
		Manager: n.membership.IsManager,
		Nodes:   n.membership.Expected,
		Logger:  n.logger.With("part", "images"),
	})
}

// checkTrust returns this node's decision about an image.
func (n *node) checkTrust(ctx context.Context, ref string, auth *registry.AuthConfig) (skepapi.TrustDecision, error) {
	d, err := n.transfers.CheckTrust(ctx, ref, auth)
	return skepapi.TrustDecision{Image: ref, Node: n.host.Name(), Trusted: d.Trusted, Rule: d.Rule, Reason: d.Reason}, err
}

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
