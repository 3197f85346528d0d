package endpoints

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/httproute"
	"skep/store/labelspec"
	"skep/store/object"
)

// boundPorts returns the addresses of a service's ports in the routing mesh that are limited to some.
func boundPorts(snap *store.Snapshot, svc *object.Service) (bound []labelspec.Binding) {
	for _, b := range httproute.Bindings(snap, svc) {
		if slices.ContainsFunc(svc.Endpoint.Ports, func(p swarm.PortConfig) bool { return object.InMesh(p) && b.Of(p) }) {
			bound = append(bound, b)
		}
	}
	return bound
}

// openPorts returns a service's ports in the routing mesh that answer at all addresses.
func openPorts(snap *store.Snapshot, svc *object.Service) []wire.MeshPort {
	limited := slices.Concat(httproute.Bindings(snap, svc), leavingPorts(snap, svc))
	return slices.DeleteFunc(meshPorts(svc.Endpoint.Ports), func(m wire.MeshPort) bool {
		return labelspec.Addresses(limited, swarm.PortConfig{Protocol: m.Protocol, PublishedPort: uint32(m.Published)}) != nil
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
