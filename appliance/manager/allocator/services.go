package allocator

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// noIngress is the error in the status of a service's tasks while the service publishes ports
// in the routing mesh and there is no ingress network. The tasks stay in the state "new".
const noIngress = "service needs ingress network, but no ingress network is present"

// allocateServices allocates what services and their new tasks need, the oldest service first.
func (r *round) allocateServices(ids []string) {
	var todo []*object.Service
	for _, id := range unique(ids) {
		svc, ok := r.snap.Services.Get(id)
		if !ok || svc.PendingDelete {
			r.wait(store.Key{Kind: object.KindService, ID: id}, false, false)
			continue
		}
		todo = append(todo, svc)
	}
	slices.SortStableFunc(todo, func(a, b *object.Service) int { return a.CreatedAt.Compare(b.CreatedAt) })
	for _, old := range todo {
		before := len(r.changes.Update)
		svc, why := r.endpoint(old)
		waits := r.newTasks(svc, why) || why != ""
		// Try the service again later if it lacks something. Do so also if this round changed
		// it or its tasks, because the write may fail.
		r.wait(store.KeyOf(svc), waits, len(r.changes.Update) > before)
	}
}

// endpoint allocates the ports and virtual IPs that the service's spec asks for. If that changes
// the service, it adds a copy to the round's writes and returns the copy. If the ports cannot be
// allocated, the service keeps its current endpoint.
//
// Here and below, why tells the user what could not be allocated. It is empty on success.
func (r *round) endpoint(svc *object.Service) (_ *object.Service, why string) {
	want := wanted(svc)
	have, next := svc.Endpoint, svc.Endpoint
	portsChange := !allocated(svc, want)
	if portsChange {
		if next.Ports, why = r.assign(svc, want); why != "" {
			return svc, why
		}
		next.Spec = want
	}
	next.VirtualIPs, why = r.virtualIPs(svc, want)
	if portsChange || !slices.Equal(have.VirtualIPs, next.VirtualIPs) {
		svc = svc.Clone().(*object.Service)
		svc.Endpoint = next
		r.changes.Update = append(r.changes.Update, svc)
		if portsChange {
			r.portsInUse().occupy(svc)
		}
	}
	return svc, why
}

// virtualIPs returns one address for each network and IP version, those of the routing mesh
// first. The service keeps the addresses that it has.
func (r *round) virtualIPs(svc *object.Service, want swarm.EndpointSpec) (out []swarm.EndpointVirtualIP, why string) {
	if want.Mode == swarm.ResolutionModeDNSRR {
		return nil, ""
	}
	ids, why := r.networksOf(svc.Spec.TaskTemplate.Networks, publishes(want.Ports))
	for _, id := range ids {
		s, missing := r.space(id)
		if missing != "" {
			out, why = append(out, virtualIPsOn(svc, id)...), missing
			continue
		}
		for _, f := range s.families {
			v, full := r.virtualIP(svc, s, f)
			if full != "" {
				why = full
				continue
			}
			out = append(out, v)
		}
	}
	for _, v := range svc.Endpoint.VirtualIPs {
		// While a service moves to other networks, it keeps its addresses on those of its
		// old tasks.
		if !slices.Contains(ids, v.NetworkID) && r.ledger.tasksOn[serviceNetwork{svc.ID, v.NetworkID}] > 0 {
			out = append(out, v)
		}
	}
	return out, why
}

// virtualIP returns the service's address on the network s for the IP version f. It allocates
// one if the service has none. The string says why that failed.
func (r *round) virtualIP(svc *object.Service, s *space, f *family) (swarm.EndpointVirtualIP, string) {
	for _, v := range virtualIPsOn(svc, s.ID) {
		if f.has(v.Addr.Addr()) {
			return v, ""
		}
	}
	p, why := r.take(s, f, "")
	return swarm.EndpointVirtualIP{NetworkID: s.ID, Addr: p}, why
}

func virtualIPsOn(svc *object.Service, network string) (out []swarm.EndpointVirtualIP) {
	for _, v := range svc.Endpoint.VirtualIPs {
		if v.NetworkID == network {
			out = append(out, v)
		}
	}
	return out
}

// networksOf returns the IDs of the swarm networks in targets. With mesh, the network
// of the routing mesh is the first.
func (r *round) networksOf(targets []swarm.NetworkAttachmentConfig, mesh bool) (ids []string, why string) {
	if mesh {
		if id := r.ingress(); id != "" {
			ids = append(ids, id)
		} else {
			why = noIngress
		}
	}
	for _, t := range targets {
		if !object.Predefined(t.Target) && !slices.Contains(ids, t.Target) {
			ids = append(ids, t.Target)
		}
	}
	return ids, why
}

// publishes reports whether one of the ports is published in the routing mesh.
func publishes(ports []swarm.PortConfig) bool {
	return slices.ContainsFunc(ports, func(p swarm.PortConfig) bool { return p.PublishMode != swarm.PortConfigPublishModeHost })
}

// ingress returns the ID of the routing mesh's network, empty if there is none.
func (r *round) ingress() string {
	if r.mesh == nil {
		r.mesh = new(string)
		for n := range r.snap.Networks.All() {
			if n.Spec.Ingress && !n.PendingDelete {
				*r.mesh = n.ID
			}
		}
	}
	return *r.mesh
}
