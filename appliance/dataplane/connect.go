package dataplane

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/exec/taskerr"
	"skep/net/endpoint"
	"skep/net/overlay"
	"skep/store/errkind"
	"skep/store/keylock"
)

// networkTimeout is how long Connect waits for the managers' view to have the
// container's networks. Usually it has them before the task starts.
const networkTimeout = 20 * time.Second

// connector connects containers to networks, and disconnects them.
type connector struct {
	cfg  *Config
	reg  *registry
	busy keylock.Set[string] // containers that a call works on
}

// Connect connects a container to the node's own network, then to the swarm's, then
// sets up its balancer, then its name server. If a step fails, the others are undone.
//
// Connect waits for networks that the node does not have yet. The error of a timeout
// wraps [taskerr.ErrTemporary], and that of a network which the node can never have wraps
// [taskerr.ErrUnfit].
//
// Invariant: a container follows every plan that is not older than the one it was
// connected by. Connect registers the container before it reads the current plan, and
// Run sets the current plan before it lists the containers that are to follow it.
func (con *connector) Connect(ctx context.Context, e endpoint.Endpoint) (endpoint.Attachment, error) {
	done, err := con.busy.Lock(ctx, e.ID)
	if err != nil {
		return endpoint.Attachment{}, err
	}
	defer done()
	if c := con.reg.container(e.ID); c != nil {
		if at, ok := c.unchanged(con.cfg, withCompleted(e, c.endpoint)); ok {
			return con.withOverlays(at), nil
		}
		if err = con.disconnect(ctx, c); err != nil {
			return endpoint.Attachment{}, err
		}
	}
	if !followed(e) {
		return con.cfg.Attach.Connect(ctx, e)
	}
	waiting := &attachedContainer{endpoint: e.Clone()}
	con.reg.add(waiting)
	d, err := con.reg.awaitNetworks(ctx, e)
	if err != nil {
		con.reg.remove(waiting)
		return endpoint.Attachment{}, err
	}
	c := &attachedContainer{endpoint: completed(e, d)}
	con.reg.add(c)
	if err := c.build(ctx, con); err != nil {
		return endpoint.Attachment{}, errors.Join(err, con.disconnect(context.WithoutCancel(ctx), c))
	}
	return con.withOverlays(c.attachment), nil
}

// unchanged returns the container's attachment, and whether e would be connected in
// the same way.
func (c *attachedContainer) unchanged(cfg *Config, e endpoint.Endpoint) (endpoint.Attachment, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.attachment, c.up && cfg.Attach.Serves(e)
}

// completed returns the endpoint with the names of its networks. If all of them are
// internal, so is the endpoint.
func completed(e endpoint.Endpoint, d *desired) endpoint.Endpoint {
	e = e.Clone()
	inside := slices.ContainsFunc(e.Overlays, hasNames)
	for i, o := range e.Overlays {
		n := d.network(o.Network).spec
		e.Overlays[i].Name = n.Name
		inside = inside && (o.Ingress || n.Internal)
	}
	e.Internal = e.Internal || inside
	return e
}

// withCompleted copies what [completed] had added to the existing endpoint into e, so
// that the two can be compared.
func withCompleted(e, made endpoint.Endpoint) endpoint.Endpoint {
	e = e.Clone()
	e.Internal = e.Internal || made.Internal
	for i, o := range e.Overlays {
		if i < len(made.Overlays) && made.Overlays[i].Network == o.Network {
			e.Overlays[i].Name = made.Overlays[i].Name
		}
	}
	return e
}

// awaitNetworks waits until the plan has all networks of an endpoint, and returns that
// plan.
func (reg *registry) awaitNetworks(ctx context.Context, e endpoint.Endpoint) (*desired, error) {
	if missing, err := reg.current().missingFor(e); err == nil && missing != "" {
		reg.Refresh() // the ingress network is made on demand
	}
	enough := time.NewTimer(networkTimeout)
	defer enough.Stop()
	for {
		reg.mu.Lock()
		now, changed := reg.plan, reg.planChanged
		reg.mu.Unlock()
		missing, err := now.missingFor(e)
		if err != nil || missing == "" {
			return now, err
		}
		select {
		case <-changed:
		case <-enough.C:
			return nil, fmt.Errorf("network %s %s (%w)", missing, now.describeMissing(missing), taskerr.ErrTemporary)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// describeMissing says why a network that a container waits for is not there.
func (d *desired) describeMissing(ref string) string {
	if d != nil && d.find(ref) == nil {
		if m := findInView(d.input.view, ref); m != nil && d.reasonMissing(m) != "" {
			return "is not on this node yet: " + d.reasonMissing(m)
		}
	}
	return "is not known on this node yet"
}

// missingFor returns the name of a network that the endpoint needs and the plan does
// not have, if there is one. It returns an error if the node will never have the
// network.
func (d *desired) missingFor(e endpoint.Endpoint) (missing string, err error) {
	for _, o := range e.Overlays {
		name := o.Name
		if name == "" {
			name = o.Network
		}
		n := d.network(o.Network)
		switch {
		case n == nil && d.neverEncrypts(o.Network):
			return "", errkind.Errorf(errors.Join(errdefs.ErrFailedPrecondition, taskerr.ErrUnfit),
				"network %s is encrypted, but this node does not support encryption: %s", d.input.view.Networks[o.Network].Name, d.input.self.noESP)
		case n == nil:
			return name, nil
		}
		// The view has the numbers of the task's published ports.
		if _, ok := n.spec.Endpoints[o.Task]; o.Ingress && !ok {
			return name, nil
		}
	}
	return "", nil
}

// neverEncrypts reports whether a network is encrypted and this node's kernel cannot
// encrypt.
func (d *desired) neverEncrypts(id string) bool {
	if d == nil || d.input.view == nil {
		return false
	}
	m := d.input.view.Networks[id]
	return m != nil && m.Encrypted && d.input.self.noESP != ""
}

// build connects the container. If a step fails, the earlier ones are not undone.
func (c *attachedContainer) build(ctx context.Context, con *connector) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.attachment, err = con.cfg.Attach.Connect(ctx, c.endpoint); err != nil {
		return err
	}
	if err := c.connectOverlays(ctx, con); err != nil {
		return err
	}
	if err := c.openDNSLocked(ctx, con.cfg); err != nil {
		return err
	}
	c.up = true
	return nil
}

// connectOverlays adds the container's devices on the swarm's networks, and applies
// the current plan to it. The caller holds c.mu, and net/attach has connected the
// container.
func (c *attachedContainer) connectOverlays(ctx context.Context, con *connector) error {
	d := con.reg.current() // read before the devices exist: Run applies any newer plan
	if err := c.attachDevices(ctx, con.cfg); err != nil {
		return err
	}
	return c.followLocked(ctx, con.cfg, d)
}

// attachDevices adds the container's missing devices on the swarm's networks, and
// removes those of networks that it has left.
func (c *attachedContainer) attachDevices(ctx context.Context, cfg *Config) error {
	var others []string
	for _, at := range cfg.Overlay.Attached(c.endpoint.ID) {
		if _, ok := overlayOn(c.endpoint, at.Network); !ok {
			others = append(others, at.Network)
		}
	}
	if len(others) > 0 {
		if err := cfg.Overlay.Detach(ctx, c.endpoint.ID, others...); err != nil {
			return err
		}
	}
	for _, o := range c.endpoint.Overlays {
		addrs := addressesOf(o.Addresses)
		if len(addrs) == 0 {
			return fmt.Errorf("connect to network %s: no address was allocated", o.Name)
		}
		err := cfg.Overlay.Attach(ctx, overlay.Attachment{
			ID: c.endpoint.ID, Network: o.Network, Namespace: c.attachment.Namespace, Interface: deviceName(c.endpoint, o.Network),
			Addresses: o.Addresses, MAC: endpoint.OverlayMAC(addrs), Sysctls: o.Options.Sysctls(),
		})
		if err != nil {
			return fmt.Errorf("connect to network %s: %w", o.Name, err)
		}
	}
	c.devicesChecked = true
	return nil
}

// overlayOn returns the endpoint's entry for a network of the swarm.
func overlayOn(e endpoint.Endpoint, network string) (endpoint.Overlay, bool) {
	i := slices.IndexFunc(e.Overlays, func(o endpoint.Overlay) bool { return o.Network == network })
	if i < 0 {
		return endpoint.Overlay{}, false
	}
	return e.Overlays[i], true
}

func addressesOf(prefixes []netip.Prefix) []netip.Addr {
	var list []netip.Addr
	for _, p := range prefixes {
		list = append(list, p.Addr())
	}
	return list
}
