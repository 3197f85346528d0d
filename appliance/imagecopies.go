package appliance

import (
	"context"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/jsonstream"

	"skep/appliance/imagehost"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// imageCopier returns the leader's loop that keeps the images of services on two nodes.
func imageCopier(n *node) func(context.Context, store.Proposer) error {
	c := &n.imageCopies
	c.Index = n.imageIndex
	c.Fetch = volumeClient(n).Fetch
	c.Logger = n.logger.With("part", "images")
	return c.Run
}

// imageFetcher returns the function that pulls the image of a service before a task needs it. It fails if the node would
// not run the image. The leader reports its failures, so they are no problems of this node.
func imageFetcher(n *node) func(context.Context, *object.Revision) error {
	return func(ctx context.Context, rev *object.Revision) error {
		spec := rev.Spec.ContainerSpec
		if spec == nil {
			return nil
		}
		if !n.images.Complete(spec.Image) {
			if err := n.transfers.PullForUse(ctx, spec.Image, "", rev.Auth, func(jsonstream.Message) {}); err != nil {
				return err
			}
		}
		d, err := n.transfers.CheckTrust(ctx, spec.Image, rev.Auth)
		if err == nil && !d.Trusted {
			return errkind.Errorf(errdefs.ErrPermissionDenied, "untrusted image %s: %s: %s", spec.Image, d.Rule, d.Reason)
		}
		return err
	}
}

func imageClient(n *node) *imagehost.Client {
	return imagehost.NewClient(imagehost.ClientConfig{Dialer: n.membership.Dialer(), Leader: n.membership.Leader})
}

// lastCopiesRoute tells a manager which images would be lost with any node, and a worker which with itself.
func lastCopiesRoute(n *node) control.Route {
	answer := func(ctx context.Context, from pki.Node, d *imagehost.Departure) (*imagehost.LastCopies, error) {
		if err := n.membership.Leading(); err != nil {
			return nil, err
		}
		s, err := n.membership.Store(ctx)
		if err != nil {
			return nil, err
		}
		if d.Node == "" || !n.membership.IsManager(from.ID) {
			d.Node = from.ID
		}
		return n.imageCopies.LastCopiesOn(ctx, s.Snapshot(), d.Node, n.transfers.Resolve), nil
	}
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST " + imagehost.LastCopiesPath, Handler: control.Handle(answer)}
}
