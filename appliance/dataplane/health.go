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
		Encrypts: p.cfg.ESP != nil, Repaired: p.repaired.Load() + p.cfg.Overlay.Repaired(), Lacks: p.cfg.Lacks,
	}
	mode, reason, err := p.cfg.Mode(ctx)
	if h.Balancer, h.BalancerReason = string(mode), oneLine(reason); err != nil {
		h.BalancerReason = oneLine(err.Error())
	}
	if h.Firewall, err = p.cfg.Attach.Firewall(ctx); err != nil {
		p.cfg.Logger.WarnContext(ctx, "could not look for a firewall", "err", err)
	}
	p.mu.Lock()
	view, d, fault := p.view, p.plan, p.planErr
	p.mu.Unlock()
	if fault != nil {
		h.Fault = oneLine(fault.Error())
	}
	if view != nil && d != nil && fault == nil && p.cfg.PortTaken != nil && !p.hadNetworks.Load() && p.cfg.PortTaken(dataPort(view)) {
		h.Fault = fmt.Sprintf("UDP port %d, which overlay networks need, is in use by another program or VXLAN device, such as Docker's", dataPort(view))
	}
	h.Missing = d.missing(view)
	for _, c := range p.cfg.Mesh.Conflicts() {
		h.Conflicts = append(h.Conflicts, object.PortConflict{Protocol: c.Protocol, Port: c.Port, Service: c.Service, Reason: c.Reason})
	}
	return h
}

// SwarmNetworks returns the networks that the managers have sent to this node.
func (p *Plane) SwarmNetworks() (list []wire.Network) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.view == nil {
		return nil
	}
	for _, m := range byID(p.view.Networks) {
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
