package dataplane

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/network"

	"skep/appliance/wire"
	"skep/net/ingress"
	"skep/store/datastore"
)

// planMesh adds the node's part of the routing mesh to the plan, if the plan has the
// ingress network and the node has a slot.
func (d *desired) planMesh(last *desired) {
	own := d.input.view.Hosts[d.input.self.node]
	for id, n := range d.networks {
		if !n.spec.Ingress || own.Slot == 0 {
			continue
		}
		d.meshID = id
		if last != nil && last.meshID == id && last.networks[id] == n && last.input.sameContext(d.input) {
			d.mesh = last.mesh
			return
		}
		d.mesh = &ingress.State{Slot: own.Slot, Routers: slots(d.input.view.Hosts), Published: n.published, Nodes: d.input.publicNodes()}
		for _, s := range n.spec.Subnets {
			d.mesh.Subnets = append(d.mesh.Subnets, s.Prefix)
		}
		return
	}
}

// publishedPort is a port that all nodes publish.
type publishedPort struct {
	protocol network.IPProtocol
	port     uint16
}

// published returns the ports of the routing mesh by protocol and number.
//
// Two services may have the same port, while the tasks of a removed one end. Then the
// port belongs to the other.
func published(m *wire.NetworkMembers, by map[string][]backendRecord, bound boundPorts) []ingress.Published {
	ports := map[publishedPort]ingress.Published{}
	for _, s := range byID(m.Services) {
		for l, limits := range bound.portsOf(s) {
			next := ingress.Published{
				Protocol: l.protocol, Port: l.port, Service: s.ID, Source: s.Source, Addresses: limits.Addresses, Private: limits.Private,
				Backends: slices.DeleteFunc(meshBackends(l, by[s.ID]), func(b ingress.Backend) bool { return isFormerTarget(s, l, b) }),
			}
			if had, ok := ports[l]; ok {
				next = mergePublished(had, next)
			}
			ports[l] = next
		}
	}
	list := make([]ingress.Published, 0, len(ports))
	for _, p := range ports {
		list = append(list, p)
	}
	slices.SortFunc(list, func(a, b ingress.Published) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port))
	})
	return list
}

// isFormerTarget reports whether b is a data store of an earlier revision behind a port that now leads to something else.
// That port is open to anyone.
func isFormerTarget(s wire.NetworkService, l publishedPort, b ingress.Backend) bool {
	return datastore.IsSensitive(l.protocol, b.Target) && slices.ContainsFunc(s.Published, func(p wire.MeshPort) bool {
		return p.Protocol == l.protocol && p.Published == l.port && p.Target != b.Target
	})
}

func meshBackends(l publishedPort, endpoints []backendRecord) []ingress.Backend {
	var list []ingress.Backend
	for _, e := range endpoints {
		a, ok := sameFamily(netip.IPv4Unspecified(), e.Addresses)
		if !ok || e.backend == absent {
			continue
		}
		for _, p := range e.Ports {
			if p.Protocol == l.protocol && p.Published == l.port {
				list = append(list, ingress.Backend{Address: a, Target: p.Target, Index: p.Index, Draining: e.backend == draining})
			}
		}
	}
	return list
}

// mergePublished merges the entries of two services for the same port. The port
// belongs to the first one that has an active backend.
func mergePublished(a, b ingress.Published) ingress.Published {
	serves := func(p ingress.Published) bool {
		return slices.ContainsFunc(p.Backends, func(b ingress.Backend) bool { return !b.Draining })
	}
	if serves(b) && !serves(a) {
		a, b = b, a
	}
	if slices.Equal(a.Addresses, b.Addresses) && a.Private == b.Private { // or else b's tasks would answer a's clients
		a.Backends = slices.Concat(a.Backends, b.Backends)
	}
	return a
}
