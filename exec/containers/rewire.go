package containers

import (
	"cmp"
	"context"
	"errors"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"

	"skep/exec/containers/record"
	"skep/net/endpoint"
	"skep/store/errkind"
)

// ConnectNetwork connects a container to a network: at once if it runs, else at its next
// start. One that does not run may be connected again, with other settings.
func (e *Engine) ConnectNetwork(ctx context.Context, ref, name string, s *network.EndpointSettings) error {
	s = cmp.Or(s, &network.EndpointSettings{})
	return e.rewire(ctx, ref, func(c *instance, r *record.Container) error {
		return e.nets.AddNetwork(c, r, name, s)
	})
}

// DisconnectNetwork disconnects a container from a network. When it returns, the managers
// have released its address on a network of the swarm, if they can be reached.
func (e *Engine) DisconnectNetwork(ctx context.Context, ref, name string) error {
	err := e.rewire(ctx, ref, func(c *instance, r *record.Container) error {
		return e.nets.RemoveNetwork(c, r, name)
	})
	if err == nil {
		e.nets.FlushReleases(ctx, name)
	}
	return err
}

// LeaveSwarm disconnects the running standalone containers from the swarm's networks.
func (e *Engine) LeaveSwarm(ctx context.Context) {
	for _, c := range e.index.all() {
		if r := c.Record(); !c.Status().Running || len(e.nets.SwarmNetworks(&r)) == 0 {
			continue
		}
		err := e.rewire(ctx, c.id, func(_ *instance, r *record.Container) error {
			r.Disconnect(e.nets.SwarmNetworks(r))
			return nil
		})
		if err != nil {
			e.cfg.Logger.WarnContext(ctx, "could not disconnect a container from the swarm's networks", "container", c.id[:12], "err", err)
		}
	}
}

// rewire changes the networks in a container's record and, if it runs, connects it to them.
func (e *Engine) rewire(ctx context.Context, ref string, change func(*instance, *record.Container) error) error {
	c, err := e.index.find(ref)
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
		return errkind.Errorf(errdefs.ErrConflict, "container %s is a service's; change the networks of the service", old.Name)
	}
	r := old
	if err = change(c, &r); err != nil {
		return err
	}
	if err = e.store.SaveRecord(&r); err != nil {
		return err
	}
	var overlays []endpoint.Overlay
	if at, connected := e.cfg.Networks.Attachment(c.id); connected && c.Status().Running {
		// The change goes on if the client disconnects.
		overlays, err = e.nets.Apply(context.WithoutCancel(ctx), &r, at)
		// A container that has ended meanwhile gets the networks at its next start.
		if _, connected = e.cfg.Networks.Attachment(c.id); err != nil && connected {
			return errors.Join(err, e.store.SaveRecord(&old))
		}
		e.nets.UpdateLinkers(ctx, c.id)
	}
	c.mu.Lock()
	c.record.Network, c.record.Disconnected = r.Network, r.Disconnected
	c.record.CreatedMode = r.CreatedMode
	c.record.Host.NetworkMode, c.record.Host.Links = r.Host.NetworkMode, r.Host.Links
	c.mu.Unlock()
	s := c.update(func(s *record.Status) { s.Overlays = overlays })
	return e.store.SaveState(c.id, &s)
}

// RemoveLink removes the link of a container that has this alias.
func (e *Engine) RemoveLink(ctx context.Context, ref, alias string) error {
	return e.rewire(ctx, ref, func(_ *instance, r *record.Container) error {
		return e.nets.RemoveLink(r, alias)
	})
}
