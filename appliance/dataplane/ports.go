package dataplane

import (
	"slices"

	"skep/net/ingress"
	"skep/net/proxyconfig"
)

// Ports are the ports that the swarm's networks have on this node.
type Ports struct {
	// Mesh has those of the routing mesh, with the names of their services in place of the IDs.
	Mesh []ingress.Published
	// Proxy has those of the proxy, each with the service that it relays, or "" for HTTP.
	Proxy map[proxyconfig.Port]string
	// Data has the UDP ports of VXLAN or WireGuard.
	Data []uint16
}

// Ports returns the ports of the current plan.
func (p *Plane) Ports() (ports Ports) {
	d := p.current()
	if d == nil {
		return ports
	}
	ports.Proxy = new(d.proxy()).Ports()
	if tunneled(d.input.view, d.input.self.node) {
		ports.Data = append(ports.Data, dataPort(d.input.view))
	}
	for id := range d.vxlanIDs() {
		ports.Data = append(ports.Data, id.port)
	}
	if d.mesh == nil {
		return ports
	}
	conflicts := p.cfg.Mesh.Conflicts()
	for _, port := range d.mesh.Published {
		taken := slices.ContainsFunc(conflicts, func(c ingress.Conflict) bool { return c.Protocol == port.Protocol && c.Port == port.Port })
		if !taken {
			port.Service = d.network(d.meshID).spec.Services[port.Service].Name
			ports.Mesh = append(ports.Mesh, port)
		}
	}
	return ports
}
