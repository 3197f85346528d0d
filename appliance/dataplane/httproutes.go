package dataplane

import (
	"cmp"
	"net/netip"
	"slices"

	"skep/appliance/wire"
	"skep/net/proxyconfig"
)

// An HTTP route sends the requests for a host name and a path to a service. The leader tells a node about routes,
// certificates and the proxy's settings as a list of edge facts, which is part of the node's view of the networks.
// This file turns those facts into the configuration of the node's proxy. The backends of a route are the service's
// tasks, at their addresses on the ingress network (the routing mesh).

// proxies reports whether the node runs the HTTP proxy.
func (in *input) proxies() bool {
	for _, f := range in.view.Edge {
		if f.Proxy != nil {
			return true
		}
	}
	return false
}

// proxy returns the configuration for net/proxy, without the namespace.
func (d *desired) proxy() (c proxyconfig.Config) {
	facts := d.input.edge()
	if len(facts) == 0 {
		return c
	}
	var services []*wire.ServiceRoutes
	relayed, inGap := map[string]bool{}, map[string]bool{}
	c.Certificates, c.Challenges = map[string]proxyconfig.KeyPair{}, map[string]string{}
	for _, f := range facts {
		switch {
		case f.Proxy != nil:
			c.HTTP = true
			c.Trusted = f.Proxy.Trusted
			c.Balancers = f.Proxy.Balancers
			c.HealthPath = f.Proxy.HealthPath
			c.LogSize = f.Proxy.LogSize
		case f.Routes != nil:
			services = append(services, f.Routes)
		case f.Certificate != nil:
			c.Certificates[f.Certificate.Name] = proxyconfig.KeyPair{Chain: f.Certificate.Chain, Key: f.Certificate.Key}
		case f.Challenge != nil:
			c.Challenges[f.Challenge.Token] = f.Challenge.Answer
		case f.Gap != nil:
			inGap[f.Gap.Service] = true
		case f.Relay != nil:
			relayed[f.Relay.Service] = true
		}
	}
	var endpointsOf map[string][]backendRecord
	if mesh := d.network(d.meshID); mesh != nil {
		endpointsOf = d.input.endpointsByService(mesh.spec)
		c.Relays = relays(mesh, relayed, d.input.publicNodes())
	}
	slices.SortStableFunc(services, func(a, b *wire.ServiceRoutes) int { return cmp.Compare(a.Created, b.Created) })
	for _, s := range services {
		tasks := taskIDs(endpointsOf[s.Service])
		for _, r := range s.Routes {
			c.Routes = append(c.Routes, proxyconfig.Route{
				Route: r.Spec, Service: s.Name, Users: r.Users, Backends: routeBackends(s, r.Spec.Port, endpointsOf[s.Service]), Tasks: tasks,
				InGap: inGap[s.Service],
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

// routeBackends returns the tasks that take requests for a port of a service.
func routeBackends(s *wire.ServiceRoutes, port uint16, endpoints []backendRecord) (backends []netip.AddrPort) {
	onlyPort := !slices.ContainsFunc(s.Routes, func(r wire.Route) bool { return r.Spec.Port != port })
	for _, e := range endpoints {
		a, ok := sameFamily(netip.IPv4Unspecified(), e.Addresses)
		if !ok || e.backend != active {
			continue
		}
		// A task's ports without a published number are those that its own revision has routes to.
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
