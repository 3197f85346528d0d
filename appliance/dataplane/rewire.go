package dataplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/containerd/errdefs"

	"skep/net/endpoint"
	"skep/store/errkind"
)

// Rewire changes the networks and the DNS configuration of a connected
// container. Other fields of e are ignored, and devices that stay are not touched.
// Rewire waits for networks as Connect does. If it fails, everything is as it was.
func (con *connector) Rewire(ctx context.Context, e endpoint.Endpoint) (endpoint.Attachment, error) {
	done, err := con.busy.Lock(ctx, e.ID)
	if err != nil {
		return endpoint.Attachment{}, err
	}
	defer done()
	at, ok := con.cfg.Attach.Attachment(e.ID)
	switch {
	case !ok:
		return at, errkind.Errorf(errdefs.ErrNotFound, "container %s is not connected to any network", short(e.ID))
	case at.Namespace == "":
		return at, errkind.Errorf(errdefs.ErrConflict, "container %s uses the node's network", short(e.ID))
	}
	old := at.Endpoint.Clone()
	c := con.reg.container(e.ID)
	if c == nil {
		c = &attachedContainer{endpoint: old, attachment: at, up: true, devicesChecked: true}
	}
	c = c.replaceBy(con.reg, rewired(at, e))
	d, err := con.reg.awaitNetworks(ctx, c.endpoint)
	if err == nil {
		c = c.replaceBy(con.reg, completed(c.endpoint, d))
		err = c.rebuild(ctx, con)
	}
	if err != nil {
		c = c.replaceBy(con.reg, old)
		err = errors.Join(err, c.rebuild(context.WithoutCancel(ctx), con))
	}
	if !followed(c.endpoint) {
		err = errors.Join(err, c.unfollow(con.reg))
	}
	if err != nil {
		return endpoint.Attachment{}, err
	}
	return con.withOverlays(c.attachment), nil
}

// rewired returns the endpoint with the networks of e. Existing devices keep their
// names, and each new one gets the name that the user chose, or the first free one.
func rewired(at endpoint.Attachment, e endpoint.Endpoint) endpoint.Endpoint {
	old, next := at.Endpoint, at.Endpoint.Clone()
	next.Network, next.Locals, next.Internal = cmp.Or(e.Network, old.Network), e.Clone().Locals, e.Internal
	next.Overlays, next.DNS = nil, e.Clone().DNS
	used := map[string]bool{cmp.Or(old.Interface, "eth0"): true}
	for _, d := range at.Devices {
		used[d.Interface] = true
	}
	for _, o := range old.Overlays {
		used[deviceName(old, o.Network)] = true
	}
	for _, o := range e.Clone().Overlays {
		if was, ok := overlayOn(old, o.Network); ok && was.Task == o.Task {
			o = was.Clone()
			o.Interface = deviceName(old, o.Network)
		} else {
			for i := 0; o.Interface == "" || used[o.Interface]; i++ {
				o.Interface = fmt.Sprintf("eth%d", i)
			}
			o.Interface = cmp.Or(o.Options.Interface(), o.Interface)
			used[o.Interface] = true
		}
		next.Overlays = append(next.Overlays, o)
	}
	return next
}

// replaceBy registers the container anew with another endpoint, and returns it. c
// follows no plan any more.
func (c *attachedContainer) replaceBy(reg *registry, e endpoint.Endpoint) *attachedContainer {
	c.mu.Lock()
	h := &attachedContainer{endpoint: e, attachment: c.attachment, up: c.up, devicesChecked: c.devicesChecked, balancer: c.balancer, balancedFor: c.balancedFor, meshPorts: c.meshPorts}
	c.up, c.balancer = false, nil
	c.mu.Unlock()
	reg.add(h)
	return h
}

// rebuild applies the container's endpoint to all subsystems.
func (c *attachedContainer) rebuild(ctx context.Context, con *connector) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, err := con.cfg.Attach.Amend(ctx, c.endpoint)
	if err != nil {
		return err
	}
	c.attachment = at
	if err := c.connectOverlays(ctx, con); err != nil {
		return err
	}
	c.hasDNS = false // it is opened again with the new configuration
	if !needsDNS(c.endpoint) {
		con.cfg.DNS.Close(c.endpoint.ID)
	}
	return c.openDNSLocked(ctx, con.cfg)
}

// unfollow unregisters a container that is not [followed] any more.
func (c *attachedContainer) unfollow(reg *registry) error {
	reg.remove(c)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.up = false
	if c.balancer == nil {
		return nil
	}
	err := c.balancer.Close()
	c.balancer, c.balancedFor = nil, nil
	return err
}
