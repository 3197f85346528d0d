package dataplane

import (
	"context"
	"fmt"
	"strings"

	"skep/appliance/wire"
	"skep/store/object"
)

// Health returns the state of this node's networks for 'skep status'.
func (p *Plane) Health(ctx context.Context) object.NetworkHealth {
	h := object.NetworkHealth{
		Encrypts: p.cfg.Kernel().ESP != nil, Repaired: p.repaired.Load() + p.cfg.Overlay.Repaired(), Lacks: p.cfg.Kernel().Lacks,
	}
	mode, reason, err := p.cfg.Mode(ctx)
	if h.Balancer, h.BalancerReason = string(mode), oneLine(reason); err != nil {
		h.BalancerReason = oneLine(err.Error())
	}
	if h.Firewall, err = p.cfg.Attach.Firewall(ctx); err != nil {
		p.cfg.Logger.WarnContext(ctx, "could not look for a firewall", "err", err)
	}
	now := p.snapshot()
	if now.planErr != nil {
		h.Fault = oneLine(now.planErr.Error())
	}
	p.addTunnel(&h, now.view)
	h.Missing = now.plan.missing(now.view)
	for _, c := range p.cfg.Mesh.Conflicts() {
		h.Conflicts = append(h.Conflicts, object.PortConflict{Protocol: c.Protocol, Port: c.Port, Service: c.Service, Reason: c.Reason})
	}
	return h
}

// TakenPort returns the UDP port of overlay networks if something else has it, and else 0. Once
// the node needs the port, [Plane.Health] has the networks that are missing for that.
func (p *Plane) TakenPort() uint16 {
	now := p.snapshot()
	view, planned := now.view, now.plan != nil && now.planErr == nil
	if tunneled(view, p.cfg.NodeID()) {
		return 0 // the tunnel has the port, or reports why not
	}
	if view != nil && planned && p.cfg.PortTaken != nil && !p.hadNetworks.Load() && p.cfg.PortTaken(dataPort(view)) {
		return dataPort(view)
	}
	return 0
}

// SwarmNetworks returns the networks that the managers have sent to this node.
func (reg *registry) SwarmNetworks() (list []wire.Network) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if reg.view == nil {
		return nil
	}
	for _, m := range byID(reg.view.Networks) {
		list = append(list, m.Network)
	}
	return list
}

// missing returns the networks of the view that the node needs and does not have.
func (d *desired) missing(view *wire.NetworkView) (list []object.MissingNetwork) {
	if view == nil {
		return nil
	}
	for _, m := range byID(view.Networks) {
		var reason string
		if n := d.network(m.ID); n == nil {
			reason = d.reasonMissing(m)
		} else {
			reason = d.reasonNoMesh(n)
		}
		if reason != "" {
			list = append(list, object.MissingNetwork{ID: m.ID, Name: m.Name, Reason: oneLine(reason)})
		}
	}
	return list
}

// oneLine joins the lines of an error's text.
func oneLine(s string) string { return strings.ReplaceAll(s, "\n", "; ") }

// conflicts describes the published ports that this node could not publish.
func (p *Plane) conflicts() []string {
	var list []string
	for _, c := range p.cfg.Mesh.Conflicts() {
		list = append(list, fmt.Sprintf("port %d/%s of service %s: %s", c.Port, c.Protocol, short(c.Service), c.Reason))
	}
	return list
}
