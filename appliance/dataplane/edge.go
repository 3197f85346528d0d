package dataplane

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/network"

	"skep/appliance/wire"
	"skep/net/proxy"
)

// setEdge hands the proxy and the floating addresses their parts of the plan. The mesh has been set, so
// that it has released the ports that the proxy takes, and the backends can be reached.
func (p *Plane) setEdge(ctx context.Context, d *desired) error {
	p.setAddresses(&d.input)
	if p.cfg.Proxy == nil {
		return nil
	}
	c := d.proxy()
	if (c.HTTP || len(c.Relays) > 0) && d.mesh != nil {
		c.Namespace, _ = p.cfg.Overlay.Namespace(d.meshID) // setMesh has reported a missing one
	}
	return p.cfg.Proxy(ctx, c)
}

// edge returns the view's facts about the ways into the swarm, in the order of their IDs.
func (in *input) edge() []wire.EdgeFact {
	if in.view == nil {
		return nil
	}
	return byID(in.view.Edge)
}

// proxies reports whether the node runs the HTTP proxy.
func (in *input) proxies() bool {
	for _, f := range in.view.Edge {
		if f.Proxy != nil {
			return true
		}
	}
	return false
}

func (p *Plane) setAddresses(in *input) {
	if p.cfg.Addresses == nil {
		return
	}
	var all []wire.Address
	for _, f := range in.edge() {
		if f.Address != nil {
			all = append(all, *f.Address)
		}
	}
	p.cfg.Addresses(in.self.node, all)
}

// proxy returns the configuration for net/proxy, without the namespace.
func (d *desired) proxy() (c proxy.Config) {
	facts := d.input.edge()
	if len(facts) == 0 {
		return c
	}
	var sites []*wire.Site
	relayed := map[string]bool{}
	c.Certificates, c.Challenges = map[string]proxy.KeyPair{}, map[string]string{}
	for _, f := range facts {
		switch {
		case f.Proxy != nil:
			c.HTTP, c.Trusted = true, f.Proxy.Trusted
			c.Balancers, c.HealthPath, c.LogSize = f.Proxy.Balancers, f.Proxy.HealthPath, f.Proxy.LogSize
		case f.Site != nil:
			sites = append(sites, f.Site)
		case f.Certificate != nil:
			c.Certificates[f.Certificate.Name] = proxy.KeyPair{Chain: f.Certificate.Chain, Key: f.Certificate.Key}
		case f.Challenge != nil:
			c.Challenges[f.Challenge.Token] = f.Challenge.Answer
		case f.Relay != nil:
			relayed[f.Relay.Service] = true
		}
	}
	var by map[string][]backendRecord
	if mesh := d.network(d.meshID); mesh != nil {
		by = d.input.endpointsByService(mesh.spec)
		c.Relays = relays(mesh, relayed)
	}
	slices.SortStableFunc(sites, func(a, b *wire.Site) int { return cmp.Compare(a.Created, b.Created) })
	for _, s := range sites {
		tasks := taskIDs(by[s.Service])
		for _, r := range s.Routes {
			c.Routes = append(c.Routes, proxy.Route{
				Route: r.Spec, Service: s.Name, Users: r.Users, Backends: routeBackends(s, r.Spec.Port, by[s.Service]), Tasks: tasks,
			})
		}
	}
	return c
}

// taskIDs returns the IDs of the tasks that take requests, by address.
func taskIDs(endpoints []backendRecord) map[netip.Addr]string {
	ids := map[netip.Addr]string{}
	for _, e := range endpoints {
		if a, ok := sameFamily(netip.IPv4Unspecified(), e.Addresses); ok && e.backend == active {
			ids[a] = e.ID
		}
	}
	return ids
}

// routeBackends returns the tasks that take requests for a port of a site.
func routeBackends(s *wire.Site, port uint16, endpoints []backendRecord) (backends []netip.AddrPort) {
	onlyPort := !slices.ContainsFunc(s.Routes, func(r wire.Route) bool { return r.Spec.Port != port })
	for _, e := range endpoints {
		a, ok := sameFamily(netip.IPv4Unspecified(), e.Addresses)
		if !ok || e.backend != active {
			continue
		}
		var routed []uint16
		for _, p := range e.Ports {
			if p.Published == 0 {
				routed = append(routed, p.Target)
			}
		}
		switch {
		case slices.Contains(routed, port):
			backends = append(backends, netip.AddrPortFrom(a, port))
		case onlyPort && len(routed) == 1: // an update changes the port, and has not replaced this task yet
			backends = append(backends, netip.AddrPortFrom(a, routed[0]))
		}
	}
	return backends
}

// relays returns the published ports of some services, and those that have addresses of IPv6.
func relays(mesh *localNetwork, services map[string]bool) (all []proxy.Relay) {
	for _, p := range mesh.published {
		at := relayedAt(p.Addresses, services[p.Service])
		if len(at) == 0 || p.Protocol != network.TCP && p.Protocol != network.UDP {
			continue
		}
		r := proxy.Relay{Service: mesh.spec.Services[p.Service].Name, UDP: p.Protocol == network.UDP, Port: p.Port}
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
