package endpoints

import (
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/datastore"
	"skep/store/httproute"
	"skep/store/labelspec"
	"skep/store/object"
)

// boundPorts returns the addresses of a service's ports in the routing mesh that are limited to some, and are not
// private.
func boundPorts(snap *store.Snapshot, svc *object.Service) (bound []labelspec.Binding) {
	for _, b := range httproute.Bindings(snap, svc) {
		if slices.ContainsFunc(svc.Endpoint.Ports, func(p swarm.PortConfig) bool { return object.InMesh(p) && b.Of(p) && !isPrivate(svc, p) }) {
			bound = append(bound, b)
		}
	}
	return bound
}

// privatePorts returns a service's private ports in the routing mesh, in the form of [wire.Private].
func privatePorts(snap *store.Snapshot, svc *object.Service) (private []labelspec.Binding) {
	for _, p := range svc.Endpoint.Ports {
		if !object.InMesh(p) || p.PublishedPort == 0 || !isPrivate(svc, p) || isLeaving(svc, p) {
			continue
		}
		addresses := labelspec.Addresses(httproute.Bindings(snap, svc), p)
		if addresses == nil {
			addresses = []netip.Addr{{}}
		}
		for _, a := range addresses {
			private = append(private, labelspec.Binding{Address: a, Port: uint16(p.PublishedPort)})
		}
	}
	return private
}

// isPrivate reports whether strangers must not reach a port of the service's endpoint. A port that an update has removed
// is no longer in svc.Private, but the endpoint has it until the allocator follows, and it must not open meanwhile.
func isPrivate(svc *object.Service, p swarm.PortConfig) bool {
	return svc.Private.Has(p) || datastore.IsSensitive(p.Protocol, uint16(p.TargetPort)) && isLeaving(svc, p)
}

func isLeaving(svc *object.Service, p swarm.PortConfig) bool {
	return !slices.ContainsFunc(object.PortsOf(svc.Spec.EndpointSpec), func(asked swarm.PortConfig) bool {
		sameNumber := asked.PublishedPort == 0 || asked.PublishedPort == p.PublishedPort
		return object.InMesh(asked) && asked.TargetPort == p.TargetPort && sameNumber
	})
}

// openPorts returns a service's ports in the routing mesh that answer anyone, at all addresses.
func openPorts(snap *store.Snapshot, svc *object.Service) []wire.MeshPort {
	limited := slices.Concat(httproute.Bindings(snap, svc), leavingPorts(snap, svc))
	return slices.DeleteFunc(meshPorts(svc.Endpoint.Ports), func(m wire.MeshPort) bool {
		p := swarm.PortConfig{Protocol: m.Protocol, PublishedPort: uint32(m.Published), TargetPort: uint32(m.Target)}
		return labelspec.Addresses(limited, p) != nil || isPrivate(svc, p)
	})
}

// leavingPorts returns the bindings of ports that an update has removed together with their addresses.
// The service has such a port until the allocator follows, and it must not open meanwhile.
func leavingPorts(snap *store.Snapshot, svc *object.Service) (leaving []labelspec.Binding) {
	inSpec := func(b labelspec.Binding) bool {
		return slices.ContainsFunc(object.PortsOf(svc.Spec.EndpointSpec), func(p swarm.PortConfig) bool { return object.InMesh(p) && b.Of(p) })
	}
	for rev := range snap.Revisions.By(store.ByService, svc.ID) {
		for _, b := range rev.Bound {
			if slices.ContainsFunc(svc.Endpoint.Spec.Ports, b.Of) && !inSpec(b) {
				leaving = append(leaving, b)
			}
		}
	}
	return leaving
}
