package appliance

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

// copier returns the leader's loop that keeps the images of services on two nodes.
func (p *imageParts) copier() func(context.Context, store.Proposer) error {
	c := &p.copies
	c.Planned = stackstate.NeededSpecs
	c.Index = p.index
	c.Fetch = p.member.volumeClient().Fetch
	c.Logger = p.logger
	return c.Run
}

// fetch pulls the image of a service before a task needs it. It fails if the node would
// not run the image. The leader reports its failures, so they are no problems of this node.
func (p *imageParts) fetch(ctx context.Context, rev *object.Revision) error {
	spec := rev.Spec.ContainerSpec
	if spec == nil {
		return nil
	}
	if !p.store.Complete(spec.Image) {
		if err := p.transfers.PullForUse(ctx, spec.Image, "", rev.Auth, func(jsonstream.Message) {}); err != nil {
			return err
		}
	}
	d, err := p.transfers.CheckTrust(ctx, spec.Image, rev.Auth)
	if err == nil && !d.Trusted {
		return errkind.Errorf(errdefs.ErrPermissionDenied, "untrusted image %s: %s: %s", spec.Image, d.Rule, d.Reason)
	}
	return err
}

func (p *imageParts) client() *imagehost.Client {
	return imagehost.NewClient(imagehost.ClientConfig{Dialer: p.member.membership.Dialer(), Leader: p.member.membership.Leader})
}

// lastCopiesRoute tells a manager which images would be lost with any node, and a worker which with itself.
func (p *imageParts) lastCopiesRoute() control.Route {
	answer := func(ctx context.Context, from pki.Node, d *imagehost.Departure) (*imagehost.LastCopies, error) {
		if err := p.member.membership.Leading(); err != nil {
			return nil, err
		}
		s, err := p.member.membership.Store(ctx)
		if err != nil {
			return nil, err
		}
		if d.Node == "" || !p.member.membership.IsManager(from.ID) {
			d.Node = from.ID
		}
		return p.copies.LastCopiesOn(ctx, s.Snapshot(), d.Node, p.transfers.Resolve), nil
	}
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST " + imagehost.LastCopiesPath, Handler: control.Handle(answer)}
}

// stateSaver returns the leader's loop that backs up the swarm's state, and the images that no registry has.
func (p *imageParts) stateSaver() swarmbackup.Saver {
	return swarmbackup.Saver{
		Write: p.member.membership.BackupFor, Images: p.index, ExportImage: p.transfers.Export, Logger: p.machine.logger.With("part", "backups"),
	}
}
