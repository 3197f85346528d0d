package dataplane

import (
	"net/netip"

	"github.com/moby/moby/api/types/network"

	"skep/appliance/wire"
	"skep/store/labelspec"
)

// boundPorts are the ports of the routing mesh that answer at some addresses only, by service.
type boundPorts map[string][]labelspec.Binding

func (in *input) bound() boundPorts {
	bound := boundPorts{}
	if in.view == nil {
		return bound
	}
	for _, f := range in.view.Edge {
		if f.Bound != nil {
			bound[f.Bound.Service] = f.Bound.Ports
		}
	}
	return bound
}

// portsOf returns all ports of a service, each with the addresses that it is limited to, if any.
func (bound boundPorts) portsOf(s wire.NetworkService) map[publishedPort][]netip.Addr {
	ports := map[publishedPort][]netip.Addr{}
	for _, p := range s.Published {
		ports[publishedPort{p.Protocol, p.Published}] = nil
	}
	for _, b := range bound[s.ID] {
		l := publishedPort{network.TCP, b.Port}
		if b.UDP {
			l.protocol = network.UDP
		}
		ports[l] = append(ports[l], b.Address)
	}
	return ports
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
