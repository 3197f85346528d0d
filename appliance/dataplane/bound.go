package dataplane

import (
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/network"

	"skep/appliance/wire"
	"skep/net/ingress"
	"skep/store/labelspec"
	"skep/store/tunnel"
)

// boundPorts are the ports of the routing mesh that answer at some addresses or to private sources only, by service.
type boundPorts map[string][]boundPort

// boundPort has no valid address if it answers at all of them.
type boundPort struct {
	labelspec.Binding
	private bool
}

func (in *input) bound() boundPorts {
	bound := boundPorts{}
	add := func(service string, ports []labelspec.Binding, private bool) {
		for _, b := range ports {
			bound[service] = append(bound[service], boundPort{b, private})
		}
	}
	for _, f := range in.edge() {
		switch {
		case f.Bound != nil:
			add(f.Bound.Service, f.Bound.Ports, false)
		case f.Private != nil:
			add(f.Private.Service, f.Private.Ports, true)
		}
	}
	return bound
}

// portsOf returns all ports of a service with their limits, but without backends.
func (bound boundPorts) portsOf(s wire.NetworkService) map[publishedPort]ingress.Published {
	ports := map[publishedPort]ingress.Published{}
	for _, p := range s.Published {
		ports[publishedPort{p.Protocol, p.Published}] = ingress.Published{}
	}
	for _, b := range bound[s.ID] {
		l := publishedPort{network.TCP, b.Port}
		if b.UDP {
			l.protocol = network.UDP
		}
		p := ports[l]
		p.Private = b.private
		if b.Address.IsValid() {
			p.Addresses = append(p.Addresses, b.Address)
		}
		ports[l] = p
	}
	return ports
}

// publicNodes returns the public addresses of the nodes, which count as private sources.
func (in *input) publicNodes() (all []netip.Addr) {
	if in.view == nil {
		return nil
	}
	for _, h := range in.view.Hosts {
		for _, a := range []netip.Addr{h.Address, h.Tunnel.Own, h.Tunnel.Seen} {
			if tunnel.IsPublic(a) && !tunnel.Has(a) {
				all = append(all, a.Unmap())
			}
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// relayedAt returns the addresses of IPv6 at which a port with these addresses answers. The zero
// address stands for all. relayed is whether the service asks for IPv6, which counts for a port without any.
func relayedAt(addresses []netip.Addr, relayed bool) (at []netip.Addr) {
	if len(addresses) == 0 && relayed {
		return []netip.Addr{{}}
	}
	for _, a := range addresses {
		if a == netip.IPv6Unspecified() {
			return []netip.Addr{{}}
		}
		if a.Is6() {
			at = append(at, a)
		}
	}
	return at
}
