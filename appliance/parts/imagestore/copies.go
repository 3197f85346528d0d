package imagestore

import (
	"context"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/jsonstream"

	"skep/admin/engine/stackstate"
	"skep/appliance/imagehost"
	"skep/appliance/swarmbackup"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// Copier returns the leader's loop that keeps the images of services on two nodes.
func (p *Images) Copier() func(context.Context, store.Proposer) error {
	c := &p.Copies
	c.Planned = stackstate.NeededSpecs
	c.Index = p.Index
	c.Fetch = p.member.VolumeClient().Fetch
	c.Logger = p.logger
	return c.Run
}

// Fetch pulls the image of a service before a task needs it. It fails if the node would
// not run the image. The leader reports its failures, so they are no problems of this node.
func (p *Images) Fetch(ctx context.Context, rev *object.Revision) error {
	spec := rev.Spec.ContainerSpec
	if spec == nil {
		return nil
	}
	if !p.Store.Complete(spec.Image) {
		if err := p.Transfers.PullForUse(ctx, spec.Image, "", rev.Auth, func(jsonstream.Message) {}); err != nil {
			return err
		}
	}
	d, err := p.Transfers.CheckTrust(ctx, spec.Image, rev.Auth)
	if err == nil && !d.Trusted {
		return errkind.Errorf(errdefs.ErrPermissionDenied, "untrusted image %s: %s: %s", spec.Image, d.Rule, d.Reason)
	}
	return err
}

// Client returns the client for requests about images to the leader.
func (p *Images) Client() *imagehost.Client {
	return imagehost.NewClient(imagehost.ClientConfig{Dialer: p.member.Membership.Dialer(), Leader: p.member.Membership.Leader})
}

// lastCopiesRoute tells a manager which images would be lost with any node, and a worker which with itself.
func (p *Images) lastCopiesRoute() control.Route {
	answer := func(ctx context.Context, from pki.Node, d *imagehost.Departure) (*imagehost.LastCopies, error) {
		if err := p.member.Membership.Leading(); err != nil {
			return nil, err
		}
		s, err := p.member.Membership.Store(ctx)
		if err != nil {
			return nil, err
		}
		if d.Node == "" || !p.member.Membership.IsManager(from.ID) {
			d.Node = from.ID
		}
		return p.Copies.LastCopiesOn(ctx, s.Snapshot(), d.Node, p.Transfers.Resolve), nil
	}
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST " + imagehost.LastCopiesPath, Handler: control.Handle(answer)}
}

// StateSaver returns the leader's loop that backs up the swarm's state, and the images that no registry has.
func (p *Images) StateSaver() swarmbackup.Saver {
	return swarmbackup.Saver{
		Write: p.member.Membership.BackupFor, Images: p.Index, ExportImage: p.Transfers.Export, Logger: p.machine.Logger.With("part", "backups"),
	}
}

// ControlRoutes returns the routes about images that a manager serves to other nodes.
func (p *Images) ControlRoutes() []control.Route {
	nodes := []control.Class{control.Worker, control.Manager}
	relay := imagehost.NewRelay(imagehost.RelayConfig{
		NodeID:    p.member.Membership.NodeID,
		Local:     p.Store,
		Leading:   p.member.Membership.Leading,
		Directory: p.Index,
		Connect:   p.member.Membership.Connect,
		From:      func(ctx context.Context) string { return control.Caller(ctx).ID },
		Logger:    p.logger,
	})
	lookup := imagehost.Lookup(p.Index, p.member.Membership.Leading)
	return []control.Route{
		{For: nodes, Pattern: imagehost.SharePattern, Handler: relay},          // relays an image from another node
		{For: nodes, Pattern: "POST /lookup", Handler: control.Handle(lookup)}, // which nodes have an image
		p.Releases.NeedsRoute(), // whether the swarm still needs an image
		p.lastCopiesRoute(),     // which images would be lost with a node
	}
}
