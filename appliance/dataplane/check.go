package dataplane

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire"
	"skep/net/ingress"
	"skep/net/overlay"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
)

// observed is the state of a network on this node, as [Plane.Check] found it. It is
// not changed afterwards.
type observed struct {
	kernel overlay.State
	// readErr says why the kernel's state could not be read.
	readErr error
	// faults are those of containers and of the routing mesh.
	faults []string
	// balanced is set if all balancers of this node have the services of the plan;
	// balancers is their number.
	balanced  bool
	balancers int
	// attached has the endpoints, by task, whose containers are connected.
	attached map[string]bool
	source   probeSource
	echoes   map[netip.Addr]time.Duration
	// lookups are the results of DNS lookups by name, lookupErrs their errors.
	lookups    map[string][]netip.Addr
	lookupErrs map[string]error
}

// Check diagnoses a network, given by its ID or name, on this node. It compares the
// kernel with the plan, looks up the endpoints' names and pings them. It changes
// nothing.
func (p *Plane) Check(ctx context.Context, ref string) (object.NodeCheck, error) {
	now := p.snapshot()
	view, d := now.view, now.plan
	c := object.NodeCheck{Node: p.cfg.NodeID(), Version: d.version()}
	if now.planErr != nil {
		c.Faults = append(c.Faults, "the managers' configuration is not applied yet: "+now.planErr.Error())
	}
	p.checkTunnel(ctx, view, &c)
	if ref == object.TunnelCheck {
		return c, nil
	}
	n := d.find(ref)
	if n == nil {
		m := findInView(view, ref)
		if m == nil {
			return c, errkind.Errorf(errdefs.ErrNotFound, "network %s is not on this node", ref)
		}
		if reason := d.reasonMissing(m); reason != "" {
			c.Faults = append(c.Faults, reason)
		}
		return c, nil
	}
	slices.SortFunc(now.containers, func(a, b *attachedContainer) int { return cmp.Compare(a.endpoint.ID, b.endpoint.ID) })
	f := p.inspect(ctx, d, n, now.containers)
	p.probe(ctx, n, d.input.endpointsByService(n.spec), &f)
	r := report(&d.input, n, f)
	c.Asker, c.Endpoints, c.Faults = r.Asker, r.Endpoints, append(c.Faults, r.Faults...)
	return c, nil
}

// find returns a network of this node by its ID or name.
func (d *desired) find(ref string) *localNetwork {
	if n := d.network(ref); n != nil || d == nil {
		return n
	}
	for _, n := range byID(d.networks) {
		if n.spec.Name == ref {
			return n
		}
	}
	return nil
}

// findInView returns a network of the managers' view by its ID or name.
func findInView(v *wire.NetworkView, ref string) *wire.NetworkMembers {
	if v == nil {
		return nil
	}
	if m := v.Networks[ref]; m != nil {
		return m
	}
	for _, m := range byID(v.Networks) {
		if m.Name == ref {
			return m
		}
	}
	return nil
}

// reasonMissing says why a network of the view is not on this node.
func (d *desired) reasonMissing(m *wire.NetworkMembers) string {
	switch {
	case d == nil || d.input.view == nil || d.input.view.Networks[m.ID] == nil:
		return "the network has not been created yet"
	case d.neverEncrypts(m.ID):
		return "the network is encrypted, but this node does not support encryption: " + d.input.self.noESP
	case !d.input.view.Hosts[d.input.self.node].Address.IsValid():
		return "this node's data path address is not known"
	case d.ownerOfVNI(m) != nil:
		return fmt.Sprintf("its VXLAN ID %d is still used here by network %s, which was removed while containers were on it", m.VNI, d.ownerOfVNI(m).spec.Name)
	case m.Encrypted:
		return "the keys of the encrypted network have not been received yet"
	}
	return ""
}

// reasonNoMesh says why the node does not answer on published ports although it has
// the ingress network n. It is empty if the node does, or if n is another network.
func (d *desired) reasonNoMesh(n *localNetwork) string {
	if !n.spec.Ingress || d.mesh != nil {
		return ""
	}
	return fmt.Sprintf("the routing mesh is limited to %d nodes and does not include this one, so this node does not serve the swarm's published ports", labelspec.LastSlot)
}

// inspect compares what this node has of a network with the plan.
func (p *Plane) inspect(ctx context.Context, d *desired, n *localNetwork, containers []*attachedContainer) observed {
	f := observed{balanced: true, attached: map[string]bool{}}
	f.kernel, f.readErr = p.cfg.Overlay.Inspect(ctx, n.spec.ID)
	for _, c := range containers {
		c.inspect(ctx, n, &f)
	}
	if n.spec.Ingress {
		p.inspectMesh(ctx, d, n, &f)
	}
	return f
}

// inspect adds the container's part to f, if the container is on the network.
func (c *attachedContainer) inspect(ctx context.Context, n *localNetwork, f *observed) {
	o, ok := overlayOn(c.endpoint, n.spec.ID)
	if !ok {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.up {
		return // its task says why
	}
	f.attached[o.Task] = true
	if o.Ingress {
		return
	}
	say := func(format string, args ...any) {
		f.balanced = false
		f.faults = append(f.faults, "container "+short(c.endpoint.ID)+": "+fmt.Sprintf(format, args...))
	}
	if f.source.path == "" {
		f.source = probeSource{name: short(c.endpoint.ID), path: c.attachment.Namespace, sources: addressesOf(o.Addresses), hasDNS: c.hasDNS}
	}
	if !c.hasDNS {
		f.faults = append(f.faults, "container "+short(c.endpoint.ID)+": it has no name server")
	}
	if c.balancer == nil {
		if len(n.services) > 0 {
			say("it has no load balancer")
		}
		return
	}
	f.balancers++
	wrong, err := c.balancer.Inspect(ctx)
	switch {
	case err != nil:
		say("%v", err)
	case wrong > 0:
		say("its load balancer was changed (%d differences)", wrong)
	case !slices.Contains(c.balancedFor, n):
		say("its load balancer has an outdated configuration")
	}
}

// inspectMesh adds the state of the published ports to f. Probes are sent by the
// router, which is on the ingress network even if no container of this node is.
func (p *Plane) inspectMesh(ctx context.Context, d *desired, n *localNetwork, f *observed) {
	if reason := d.reasonNoMesh(n); reason != "" {
		f.faults = append(f.faults, reason)
		return
	}
	if d.meshID != n.spec.ID {
		return
	}
	f.balancers++
	faults, err := p.cfg.Mesh.Inspect(ctx)
	if err != nil {
		faults = append(faults, err.Error())
	}
	f.balanced = len(faults) == 0
	f.faults = append(append(f.faults, faults...), p.conflicts()...)
	if path, ok := p.cfg.Overlay.Namespace(d.meshID); ok {
		f.source = probeSource{name: "the routing mesh", path: path, sources: []netip.Addr{ingress.RouterAddress(d.mesh.Slot)}}
	}
}
