// Package imagestore is the part of a node that stores images, and exchanges them with registries and other nodes.
package imagestore

import (
	"context"
	"log/slog"
	"time"

	"github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/admin/engine/eventlog"
	"skep/admin/engine/skepapi"
	"skep/admin/engine/stackstate"
	"skep/appliance/imagehost"
	"skep/appliance/nodefile/apply"
	"skep/appliance/parts/machine"
	"skep/appliance/parts/member"
	"skep/appliance/status"
	"skep/appliance/wire"
	"skep/exec/images"
	"skep/exec/images/transfer"
	"skep/store/pace"
)

// Images stores the node's images, and exchanges them with registries and other nodes.
type Images struct {
	machine *machine.Machine
	member  *member.Member
	journal *eventlog.Journal
	// InUse is set by the part that runs containers.
	InUse  func(imageID string) []images.User
	logger *slog.Logger

	Store     *images.Store
	Transfers *transfer.Service
	Pulls     status.PullFailures
	// Index has the images that the nodes of the swarm have. It is filled while this node leads.
	Index    *imagehost.Index
	Releases imagehost.Releases
	Copies   imagehost.Copier
}

// New returns the images' part, which is not open yet.
func New(m *machine.Machine, mb *member.Member, journal *eventlog.Journal, logger *slog.Logger) *Images {
	return &Images{machine: m, member: mb, journal: journal, logger: logger.With("part", "images")}
}

// Open opens the store of images.
func (p *Images) Open(context.Context) (err error) {
	// Applying the node file reports their errors.
	hosts, _ := apply.RegistryHosts(p.machine.Config.Registries)
	policy, _ := apply.TrustPolicy(p.machine.Config.Images.Trust)
	p.Index = imagehost.NewIndex(imagehost.IndexConfig{Manager: p.member.Membership.IsManager, Nodes: p.member.Membership.Expected, Logger: p.logger})
	p.Releases = imagehost.Releases{Planned: stackstate.NeededSpecs, Swarm: p.member.Membership, InSwarm: p.member.InSwarm, Index: p.Index}
	p.Store, err = images.Open(images.Config{
		Dir:     p.machine.Dir.Join("images"),
		Hello:   func() string { return "/proc/self/exe" }, // also when its path holds a newer one
		InUse:   p.InUse,
		Needed:  p.Releases.Needed,
		Room:    p.machine.Room,
		Publish: p.journal.Publish,
		Logger:  p.logger,
	})
	if err != nil {
		return err
	}
	p.Transfers = transfer.New(p.Store, transfer.Config{
		Source:     p.Client(),
		Registries: hosts,
		Trust:      policy,
		Logger:     p.logger,
	})
	return nil
}

// Preload loads the images that the node file names, unless they are here already.
func (p *Images) Preload(ctx context.Context) error {
	for _, path := range p.machine.Config.Images.Preload {
		if err := p.Transfers.LoadDir(ctx, path); err != nil {
			// The node works without them. Tasks that need them report it.
			p.machine.Logger.ErrorContext(ctx, "could not preload images", "path", path, "err", err)
		}
	}
	return nil
}

// CheckTrust returns this node's decision about an image.
func (p *Images) CheckTrust(ctx context.Context, ref string, auth *registry.AuthConfig) (skepapi.TrustDecision, error) {
	d, err := p.Transfers.CheckTrust(ctx, ref, auth)
	return skepapi.TrustDecision{Image: ref, Node: p.machine.Host.Name(), Trusted: d.Trusted, Rule: d.Rule, Reason: d.Reason}, err
}

// SendImages sends the leader this node's images, all of them first and then what
// changes, until ctx ends.
func (p *Images) SendImages(ctx context.Context, send func(*wire.ImageInventory) error) error {
	var sent map[digest.Digest]wire.Image
	for {
		began := time.Now()
		now, changed := imageInventory(p.Store)
		messages := wire.InventoryMessages(sent, now)
		took := time.Since(began)
		for _, h := range messages {
			if err := send(h); err != nil {
				return err
			}
		}
		sent = now
		// A round takes time for each image, so one for each of many changes in a row would slow those down.
		const restFactor, longestRest = 10, 100 * time.Millisecond
		if err := pace.Pause(ctx, min(restFactor*took, longestRest)); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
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
