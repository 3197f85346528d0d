package containers

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/net/endpoint"
	"skep/store/errkind"
)

// ConnectNetwork connects a container to a network: at once if it runs, else at its next
// start. One that does not run may be connected again, with other settings.
func (e *Engine) ConnectNetwork(ctx context.Context, ref, name string, s *network.EndpointSettings) error {
	s = cmp.Or(s, &network.EndpointSettings{})
	return e.rewire(ctx, ref, func(c *instance, r *record) error {
		mode, running, has := r.Host.NetworkMode, c.status().Running, e.refsTo(c, r, name)
		switch {
		case mode.IsContainer() || mode.IsHost():
			return invalid("container sharing network namespace with another container or host cannot be connected to any other network")
		case name == network.NetworkHost:
			return errkind.Errorf(errdefs.ErrPermissionDenied, "container cannot be disconnected from host network or connected to host network")
		case name == network.NetworkNone && r.Disconnected:
			r.Disconnected = false
			return nil
		case name == network.NetworkNone || mode.IsNone() && running && !r.Disconnected:
			return invalid("container cannot be connected to multiple networks with one of the networks in private (none) mode")
		case len(has) > 0 && running && e.findLocal(name) == nil:
			return alreadyAttached(r, name)
		case len(has) > 0 && running:
			return errkind.Errorf(errdefs.ErrPermissionDenied, "endpoint with name %s already exists in network %s", r.Name, name)
		case name == network.NetworkBridge && len(s.Links) > 0:
			return invalid("links on the default bridge are given when the container is created")
		}
		r.connect(name, s, has)
		if err := e.checkNetworks(r); err != nil {
			return err
		}
		if err := endpoint.EndpointOptions(s.DriverOpts).CheckKeys(); err != nil {
			return invalid("%w", err)
		}
		return nil
	})
}

// DisconnectNetwork disconnects a container from a network. When it returns, the managers
// have released its address on a network of the swarm, if they can be reached.
func (e *Engine) DisconnectNetwork(ctx context.Context, ref, name string) error {
	err := e.rewire(ctx, ref, func(c *instance, r *record) error {
		switch has := e.refsTo(c, r, name); {
		case name == network.NetworkHost && r.Host.NetworkMode.IsHost():
			return errkind.Errorf(errdefs.ErrPermissionDenied, "container cannot be disconnected from host network or connected to host network")
		case name == network.NetworkNone && r.Host.NetworkMode.IsNone() && !r.Disconnected:
			r.disconnect([]string{name})
		case len(has) == 0:
			return errkind.Errorf(errdefs.ErrNotFound, "container %s is not connected to network %s", r.Name, name)
		default:
			r.disconnect(has)
		}
		return nil
	})
	if err == nil && e.cfg.StandaloneAttachments != nil && e.findLocal(name) == nil {
		e.cfg.StandaloneAttachments.Flush(ctx)
	}
	return err
}

// LeaveSwarm disconnects the running standalone containers from the swarm's networks.
func (e *Engine) LeaveSwarm(ctx context.Context) {
	for _, c := range e.all() {
		if r := c.rec(); !c.status().Running || len(e.swarmNetworks(&r)) == 0 {
			continue
		}
		err := e.rewire(ctx, c.id, func(_ *instance, r *record) error {
			r.disconnect(e.swarmNetworks(r))
			return nil
		})
		if err != nil {
			e.cfg.Logger.WarnContext(ctx, "could not disconnect a container from the swarm's networks", "container", c.id[:12], "err", err)
		}
	}
}

// refsTo returns the names and IDs by which a record is on a network.
func (e *Engine) refsTo(c *instance, r *record, name string) []string {
	local := e.findLocal(name)
	for _, n := range e.networksOf(r) {
		same := func(o endpoint.Overlay) bool { return isNetwork(o, name) && isNetwork(o, n.refs[0]) }
		if n.is(local) || n.refs[0] == name || local == nil && n.local == nil && slices.ContainsFunc(c.status().Overlays, same) {
			return n.refs
		}
	}
	return nil
}

// rewire changes the networks in a container's record and, if it runs, connects it to them.
func (e *Engine) rewire(ctx context.Context, ref string, change func(*instance, *record) error) error {
	c, err := e.find(ref)
	if err != nil {
		return err
	}
	if err = c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	old := c.rec()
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
	if err = e.saveRecord(&r); err != nil {
		return err
	}
	var overlays []endpoint.Overlay
	if at, connected := e.cfg.Networks.Attachment(c.id); connected && c.status().Running {
		// The change goes on if the client disconnects.
		overlays, err = e.applyNetworks(context.WithoutCancel(ctx), &r, at)
		// A container that has ended meanwhile gets the networks at its next start.
		if _, connected = e.cfg.Networks.Attachment(c.id); err != nil && connected {
			return errors.Join(err, e.saveRecord(&old))
		}
		e.updateLinkers(ctx, c.id)
	}
	c.mu.Lock()
	c.record.Network, c.record.Disconnected = r.Network, r.Disconnected
	c.record.Host.NetworkMode, c.record.Host.Links = r.Host.NetworkMode, r.Host.Links
	c.mu.Unlock()
	s := c.update(func(s *status) { s.Overlays = overlays })
	return e.saveState(c.id, &s)
}

// renameEndpoints makes the new name of a running container resolve on this node's networks.
func (e *Engine) renameEndpoints(ctx context.Context, r *record) {
	if at, ok := e.cfg.Networks.Attachment(r.ID); ok && at.OnUserDefined() {
		if _, err := e.applyNetworks(context.WithoutCancel(ctx), r, at); err != nil {
			e.cfg.Logger.WarnContext(ctx, "could not rename a container on its networks", "container", r.ID[:12], "err", err)
		}
	}
}

// connect adds a network, in place of the refs that the record has for it. A container on no
// network gets it as its network mode.
func (r *record) connect(name string, s *network.EndpointSettings, refs []string) {
	refs = append(slices.Clip(refs), network.NetworkNone)
	r.removeEndpoints(refs)
	r.Network.EndpointsConfig[name], r.Disconnected = s, false
	if slices.Contains(refs, string(r.Host.NetworkMode)) {
		r.Host.NetworkMode = container.NetworkMode(name)
	}
}

// disconnect removes networks. If one was the container's network mode, the next network
// becomes that, or "none" after the last one.
func (r *record) disconnect(refs []string) {
	r.removeEndpoints(refs)
	if !slices.Contains(refs, string(r.Host.NetworkMode)) {
		return
	}
	r.Host.NetworkMode, r.Disconnected = network.NetworkNone, true
	if left := r.networkRefs(); len(left) > 0 {
		r.Host.NetworkMode, r.Disconnected = container.NetworkMode(left[0]), false
	}
}

// removeEndpoints replaces the record's map of settings, which its copies share, by one without
// these networks.
func (r *record) removeEndpoints(refs []string) {
	kept := map[string]*network.EndpointSettings{}
	for ref, s := range r.endpoints() {
		if !slices.Contains(refs, ref) {
			kept[ref] = s
		}
	}
	r.Network = &network.NetworkingConfig{EndpointsConfig: kept}
}
