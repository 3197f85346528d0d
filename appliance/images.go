package appliance

import (
	"context"
	"log/slog"

	"github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/admin/engine/eventlog"
	"skep/admin/engine/skepapi"
	"skep/admin/engine/stackstate"
	"skep/appliance/imagehost"
	"skep/appliance/nodefile/apply"
	"skep/appliance/status"
	"skep/appliance/wire"
	"skep/exec/images"
	"skep/exec/images/transfer"
)

// imageParts stores the node's images, and exchanges them with registries and other nodes.
type imageParts struct {
	machine *machine
	member  *member
	journal *eventlog.Journal
	inUse   func(imageID string) []images.User
	logger  *slog.Logger

	store     *images.Store
	transfers *transfer.Service
	pulls     status.PullFailures
	// index has the images that the nodes of the swarm have. It is filled while this node leads.
	index    *imagehost.Index
	releases imagehost.Releases
	copies   imagehost.Copier
}

func (p *imageParts) open(context.Context) (err error) {
	// [configurer.Configure] reports their errors.
	hosts, _ := apply.RegistryHosts(p.machine.cfg.Registries)
	policy, _ := apply.TrustPolicy(p.machine.cfg.Images.Trust)
	p.index = imagehost.NewIndex(imagehost.IndexConfig{Manager: p.member.membership.IsManager, Nodes: p.member.membership.Expected, Logger: p.logger})
	p.releases = imagehost.Releases{Planned: stackstate.NeededSpecs, Swarm: p.member.membership, InSwarm: p.member.inSwarm, Index: p.index}
	p.store, err = images.Open(images.Config{
		Dir:     p.machine.dir.Join("images"),
		Hello:   func() string { return "/proc/self/exe" }, // also when its path holds a newer one
		InUse:   p.inUse,
		Needed:  p.releases.Needed,
		Room:    p.machine.room,
		Publish: p.journal.Publish,
		Logger:  p.logger,
	})
	if err != nil {
		return err
	}
	p.transfers = transfer.New(p.store, transfer.Config{
		Source:     p.client(),
		Registries: hosts,
		Trust:      policy,
		Logger:     p.logger,
	})
	return nil
}

// preload loads the images that the node file names, unless they are here already.
func (p *imageParts) preload(ctx context.Context) error {
	for _, path := range p.machine.cfg.Images.Preload {
		if err := p.transfers.LoadDir(ctx, path); err != nil {
			// The node works without them. Tasks that need them report it.
			p.machine.logger.ErrorContext(ctx, "could not preload images", "path", path, "err", err)
		}
	}
	return nil
}

// checkTrust returns this node's decision about an image.
func (p *imageParts) checkTrust(ctx context.Context, ref string, auth *registry.AuthConfig) (skepapi.TrustDecision, error) {
	d, err := p.transfers.CheckTrust(ctx, ref, auth)
	return skepapi.TrustDecision{Image: ref, Node: p.machine.host.Name(), Trusted: d.Trusted, Rule: d.Rule, Reason: d.Reason}, err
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
