package containers

import (
	"cmp"
	"context"
	"errors"
	"log/slog"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"

	"skep/exec/containers/netconf"
	"skep/exec/containers/record"
	"skep/net/endpoint"
	"skep/store/errkind"
)

// rewirer changes the networks and links of containers that exist.
type rewirer struct {
	index  *index
	store  *record.Store
	nets   *netconf.Connector
	logger *slog.Logger
}

// ConnectNetwork connects a container to a network: at once if it runs, else at its next
// start. One that does not run may be connected again, with other settings.
func (rw *rewirer) ConnectNetwork(ctx context.Context, ref, name string, s *network.EndpointSettings) error {
	s = cmp.Or(s, &network.EndpointSettings{})
	return rw.rewire(ctx, ref, func(c *instance, r *record.Container) error {
		return rw.nets.AddNetwork(c, r, name, s)
	})
}

// DisconnectNetwork disconnects a container from a network. When it returns, the managers
// have released its address on a network of the swarm, if they can be reached.
func (rw *rewirer) DisconnectNetwork(ctx context.Context, ref, name string) error {
	err := rw.rewire(ctx, ref, func(c *instance, r *record.Container) error {
		return rw.nets.RemoveNetwork(c, r, name)
	})
	if err == nil {
		rw.nets.FlushReleases(ctx, name)
	}
	return err
}

// LeaveSwarm disconnects the running standalone containers from the swarm's networks.
func (rw *rewirer) LeaveSwarm(ctx context.Context) {
	for _, c := range rw.index.all() {
		if r := c.Record(); !c.Status().Running || len(rw.nets.SwarmNetworks(&r)) == 0 {
			continue
		}
		err := rw.rewire(ctx, c.id, func(_ *instance, r *record.Container) error {
			r.Disconnect(rw.nets.SwarmNetworks(r))
			return nil
		})
		if err != nil {
			rw.logger.WarnContext(ctx, "could not disconnect a container from the swarm's networks", "container", c.id[:12], "err", err)
		}
	}
}

// rewire changes the networks in a container's record and, if it runs, connects it to them.
func (rw *rewirer) rewire(ctx context.Context, ref string, change func(*instance, *record.Container) error) error {
	c, err := rw.index.find(ref)
	if err != nil {
		return err
	}
	if err = c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	old := c.Record()
	switch {
	case c.isRemoved():
		return errkind.Errorf(errdefs.ErrNotFound, "No such container: %s", ref)
	case len(old.Extra.Overlays) > 0:
		return errkind.Errorf(errdefs.ErrConflict, "container %s belongs to a service; change the service's networks instead", old.Name)
	}
	r := old
	if err = change(c, &r); err != nil {
		return err
	}
	if err = rw.store.SaveRecord(&r); err != nil {
		return err
	}
	var overlays []endpoint.Overlay
	if at, connected := rw.nets.Networks.Attachment(c.id); connected && c.Status().Running {
		// The change goes on if the client disconnects.
		overlays, err = rw.nets.Apply(context.WithoutCancel(ctx), &r, at)
		// A container that has ended meanwhile gets the networks at its next start.
		if _, connected = rw.nets.Networks.Attachment(c.id); err != nil && connected {
			return errors.Join(err, rw.store.SaveRecord(&old))
		}
		rw.nets.UpdateLinkers(ctx, c.id)
	}
	c.mu.Lock()
	c.record.Network, c.record.Disconnected = r.Network, r.Disconnected
	c.record.CreatedMode = r.CreatedMode
	c.record.Host.NetworkMode, c.record.Host.Links = r.Host.NetworkMode, r.Host.Links
	c.mu.Unlock()
	s := c.update(func(s *record.Status) { s.Overlays = overlays })
	return rw.store.SaveState(c.id, &s)
}

// RemoveLink removes the link of a container that has this alias.
func (rw *rewirer) RemoveLink(ctx context.Context, ref, alias string) error {
	return rw.rewire(ctx, ref, func(_ *instance, r *record.Container) error {
		return rw.nets.RemoveLink(r, alias)
	})
}
