package dataplane

import (
	"context"
	"net/netip"

	"github.com/moby/moby/api/types/network"

	"skep/appliance/wire"
	"skep/net/proxyconfig"
)

// setEdge hands the proxy and the floating addresses their parts of the plan. The mesh has been set, so
// that it has released the ports that the proxy takes, and the backends can be reached.
func (ap *applier) setEdge(ctx context.Context, d *desired) error {
	ap.setAddresses(&d.input)
	if ap.cfg.Proxy == nil {
		return nil
	}
	c := d.proxy()
	if (c.HTTP || len(c.Relays) > 0) && d.mesh != nil {
		c.Namespace, _ = ap.cfg.Overlay.Namespace(d.meshID) // setMesh has reported a missing one
	}
	return ap.cfg.Proxy(ctx, c)
}

// edge returns the view's facts about the ways into the swarm, in the order of their IDs.
func (in *input) edge() []wire.EdgeFact {
	if in.view == nil {
		return nil
	}
	return byID(in.view.Edge)
}

func (ap *applier) setAddresses(in *input) {
	if ap.cfg.Addresses == nil {
		return
	}
	var all []wire.Address
	for _, f := range in.edge() {
		if f.Address != nil {
			all = append(all, *f.Address)
		}
	}
	ap.cfg.Addresses(in.self.node, all)
}

// relays returns the published ports of some services, and those that have addresses of IPv6.
func relays(mesh *localNetwork, services map[string]bool, nodes []netip.Addr) (all []proxyconfig.Relay) {
	for _, p := range mesh.published {
		at := relayedAt(p.Addresses, services[p.Service])
		if len(at) == 0 || p.Protocol != network.TCP && p.Protocol != network.UDP {
			continue
		}
		r := proxyconfig.Relay{Service: mesh.spec.Services[p.Service].Name, UDP: p.Protocol == network.UDP, Port: p.Port}
		if p.Private {
			r.Private, r.Nodes = true, nodes
		}
		for _, b := range p.Backends {
			if to := netip.AddrPortFrom(b.Address, b.Target); b.Draining {
				r.Draining = append(r.Draining, to)
			} else {
				r.Backends = append(r.Backends, to)
			}
		}
		for _, r.Address = range at {
			all = append(all, r)
		}
	}
	return all
}
