package httproute

import (
	"cmp"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/httpspec"
	"skep/store/labelspec"
	"skep/store/object"
)

// Proxy returns the proxy's settings, and nil while it is not enabled.
func Proxy(s *store.Snapshot) *object.Proxy {
	if p, ok := s.Proxies.Get(object.ProxyID); ok && p.Enabled {
		return p
	}
	return nil
}

// Runs reports whether a node is to run the proxy, as far as its version can.
func Runs(s *store.Snapshot, n *object.Node) bool {
	p := Proxy(s)
	if p == nil || s.BeyondMesh(n.ID) {
		return false
	}
	constraints, err := object.ParseConstraints(p.Constraints)
	return err == nil && object.Match(constraints, n)
}

// Routes returns a service's routes. Labels that were stored by a version without the proxy give none.
func Routes(s *store.Snapshot, svc *object.Service) []httpspec.Route {
	if rev := s.Revision(svc.ID, svc.SpecVersion); svc.PendingDelete || rev == nil || len(rev.Routed) == 0 {
		return nil
	}
	routes, _ := httpspec.Parse(svc.Spec.Labels) // the revision's ports came from them
	return routes
}

// Bindings returns the addresses that a service's published ports are limited to.
func Bindings(s *store.Snapshot, svc *object.Service) []labelspec.Binding {
	if rev := s.Revision(svc.ID, svc.SpecVersion); rev != nil {
		return rev.Bound
	}
	return nil
}

// Relayed reports whether a service has published ports that answer at all addresses of IPv6.
func Relayed(s *store.Snapshot, svc *object.Service) bool {
	return relayed(s, svc, Proxy(s) != nil)
}

// RelayedWithoutIPv4 is [Relayed] for the nodes that are [object.Node.WithoutIPv4].
func RelayedWithoutIPv4(s *store.Snapshot, svc *object.Service) bool { return relayed(s, svc, true) }

func relayed(s *store.Snapshot, svc *object.Service, byDefault bool) bool {
	on, _ := httpspec.IPv6(svc.Spec.Labels, byDefault) // a wrong value counts as false
	return on && slices.ContainsFunc(svc.Endpoint.Ports, func(p swarm.PortConfig) bool {
		return object.InMesh(p) && labelspec.Addresses(Bindings(s, svc), p) == nil
	})
}

// Need is a certificate that the leader has to get.
type Need struct {
	// ID is that of the [object.Certificate].
	ID, Host string
	Mode     httpspec.TLS // Auto or Internal
}

// Needs returns the certificates that routes need from the leader, sorted by ID.
func Needs(s *store.Snapshot) []Need {
	if Proxy(s) == nil {
		return nil
	}
	return Wanted(s)
}

// Wanted returns what [Needs] does while the proxy is enabled.
func Wanted(s *store.Snapshot) []Need {
	needs := map[string]Need{}
	for svc := range s.Services.All() {
		for _, r := range Routes(s, svc) {
			if r.TLS != httpspec.Auto && r.TLS != httpspec.Internal {
				continue
			}
			for _, host := range r.Names() {
				needs[r.Certificate(host)] = Need{ID: r.Certificate(host), Host: host, Mode: r.TLS}
			}
		}
	}
	return slices.SortedFunc(maps.Values(needs), func(a, b Need) int { return cmp.Compare(a.ID, b.ID) })
}
