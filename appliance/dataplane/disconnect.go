package dataplane

import (
	"context"
	"errors"
	"slices"
)

// Disconnect disconnects a container, in the opposite order of Connect. It is no error
// if the container is not connected.
func (con *connector) Disconnect(ctx context.Context, id string) error {
	done, err := con.busy.Lock(ctx, id)
	if err != nil {
		return err
	}
	defer done()
	if c := con.reg.container(id); c != nil {
		con.reg.cutOff(c.endpoint)
		return con.disconnect(ctx, c)
	}
	return con.cfg.Attach.Disconnect(ctx, id)
}

// disconnect disconnects and unregisters a container. If it fails the container stays
// registered, so that the next call tries again.
func (con *connector) disconnect(ctx context.Context, c *attachedContainer) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.up = false
	if err := c.dismantle(ctx, con.cfg); err != nil {
		return err
	}
	con.reg.remove(c)
	return nil
}

// dismantle removes the container from all subsystems. The balancers of other
// containers cut their connections to it when they follow a plan without it, and
// net/attach cuts those over the bridge.
func (c *attachedContainer) dismantle(ctx context.Context, cfg *Config) error {
	id := c.endpoint.ID
	cfg.DNS.Close(id)
	c.hasDNS, c.meshPorts = false, nil
	var errs []error
	if c.balancer != nil {
		errs = append(errs, c.balancer.Close()) // its rules go with the namespace
		c.balancer, c.balancedFor = nil, nil
	}
	errs = append(errs, cfg.Overlay.Detach(ctx, id), cfg.Attach.Disconnect(ctx, id))
	return errors.Join(errs...)
}

// Retain disconnects all containers but these.
func (con *connector) Retain(ctx context.Context, ids []string) error {
	var others []string
	for _, c := range con.reg.snapshot().containers {
		if id := c.endpoint.ID; !slices.Contains(ids, id) {
			others = append(others, id)
		}
	}
	err := each(others, func(id string) error { return con.Disconnect(ctx, id) })
	// A process that died between two steps left records in one subsystem alone.
	con.cfg.DNS.Retain(ids)
	return errors.Join(err, con.cfg.Overlay.Retain(ctx, ids), con.cfg.Attach.Retain(ctx, ids))
}
