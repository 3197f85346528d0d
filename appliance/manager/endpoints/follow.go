package endpoints

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/object"
)

// overlay returns the entry of a network and makes it if needed.
func (b *State) overlay(id string) *overlay {
	o := b.networks[id]
	if o == nil {
		o = &overlay{feed: newFeed(), born: b.version, nodes: map[string]bool{}}
		b.networks[id] = o
	}
	return o
}

// tidy removes the entry of a network that does not exist and has no facts.
func (b *State) tidy(id string) {
	if o := b.networks[id]; o != nil && !o.exists && len(o.facts) == o.gone {
		delete(b.networks, id)
	}
}

// network updates one network.
func (r *round) network(id string) {
	n, exists := r.snap.Networks.Get(id)
	o := r.overlay(id)
	known, item := false, wire.NetworkItem{}
	if exists && n.VNI != 0 {
		var err error
		if item, err = (wire.NetworkItem{Network: new(networkOf(r.snap, n))}).Encoded(); err != nil {
			r.refused(err)
		}
		known = err == nil
	}
	mesh := exists && n.Spec.Ingress
	if mesh {
		r.ingress[id] = true
	}
	if known {
		item = withShown(item, n)
	}
	if known != o.known || known && !item.Same(o.item) || mesh != o.mesh {
		o.known, o.item, o.changed = known, item, r.version
		r.touch(id)
	}
	if !mesh {
		delete(r.ingress, id)
	}
	if exists != o.exists || mesh != o.mesh {
		o.exists, o.mesh = exists, mesh
		r.revise(o)
	}
	r.tidy(id)
}

// revise marks for another look what depends on whether a network exists and whether it
// is the routing mesh. That is cheap: a network has no endpoints when it is created or
// deleted.
func (r *round) revise(o *overlay) {
	for s := range r.snap.Services.All() {
		r.dirtyServices[s.ID] = true
	}
	for k := range o.facts {
		switch k.kind {
		case kindService:
			r.dirtyServices[k.id] = true
		case kindEndpoint:
			r.dirtyAttached[store.Key{Kind: object.KindTask, ID: k.id}] = true
			r.dirtyAttached[store.Key{Kind: object.KindStandaloneAttachment, ID: k.id}] = true
		default:
		}
	}
}

// node updates one node. It marks the node's containers for another look if the node
// went down, came up or was renamed, since names of tasks may contain its name.
func (r *round) node(id string) {
	exists := r.host(id)
	info := nodeInfo(r.snap, id)
	renamed := info != r.infos[id]
	if r.infos[id] = info; !exists {
		delete(r.infos, id)
	}
	now := !down(r.snap, id)
	if now == r.up[id] && !renamed {
		return
	}
	if now {
		r.up[id] = true
	} else if r.up[id] {
		delete(r.up, id)
		r.changed.Lost = append(r.changed.Lost, id)
	}
	for t := range r.snap.Tasks.By(store.ByNode, id) {
		if len(t.Networks) > 0 {
			r.dirtyAttached[store.KeyOf(t)] = true
		}
	}
	for g := range r.snap.StandaloneAttachments.By(store.ByNode, id) {
		r.dirtyAttached[store.KeyOf(g)] = true
	}
}

// host updates the fact about a node, and reports whether the node exists.
func (r *round) host(id string) bool {
	apart := r.snap.BeyondMesh(id) && len(r.on[id]) == 0
	if apart != r.unconnected[id] {
		r.changed.Nodes[id] = true
	}
	if r.unconnected[id] = true; !apart {
		delete(r.unconnected, id)
	}
	k := factKey{kindHost, id}
	n, exists := r.snap.Nodes.Get(id)
	if !exists || apart {
		r.changed.All = r.hosts.drop(k, gone(wire.NetworkItem{Host: &wire.Host{ID: id}}), r.version) || r.changed.All
	} else if item, err := (wire.NetworkItem{Host: new(hostOf(r.snap, n))}).Encoded(); err != nil {
		r.refused(err)
	} else {
		r.changed.All = r.hosts.set(k, item, r.version) || r.changed.All
	}
	return exists
}

// gone returns the deletion of an item.
func gone(i wire.NetworkItem) wire.NetworkItem {
	i.Gone = true
	i, err := i.Encoded()
	if err != nil {
		panic(err) // the item was encoded with this key before
	}
	return i
}

// service updates one service on all networks where it is or was.
func (r *round) service(id string) {
	on := map[string]bool{}
	if svc, ok := r.snap.Services.Get(id); ok {
		on = networksOf(r.snap, svc, r.ingress)
	}
	for network := range r.uses[id] {
		on[network] = true
	}
	for network := range r.services[id] {
		if !on[network] {
			r.put(network, factKey{kindService, id}, nil)
			delete(r.services[id], network)
		}
	}
	for network := range on {
		if r.put(network, factKey{kindService, id}, &wire.NetworkItem{Service: new(serviceOn(r.snap, id, network))}) {
			if r.services[id] == nil {
				r.services[id] = map[string]bool{}
			}
			r.services[id][network] = true
		}
	}
	if len(r.services[id]) == 0 {
		delete(r.services, id)
	}
}

// put stores a fact of a network, or deletes it if item is nil or invalid. It reports
// whether the fact is there afterwards.
func (r *round) put(network string, k factKey, item *wire.NetworkItem) bool {
	o := r.overlay(network)
	if item != nil {
		i, err := item.Encoded()
		if err == nil {
			if o.set(k, i, r.version) {
				r.touch(network)
			}
			return true
		}
		r.refused(err)
	}
	last := wire.NetworkItem{Endpoint: &wire.Endpoint{Network: network, ID: k.id}}
	if k.kind == kindService {
		last = wire.NetworkItem{Service: &wire.NetworkService{Network: network, ID: k.id}}
	}
	if o.has(k) {
		o.drop(k, gone(last), r.version)
		r.touch(network)
	}
	r.tidy(network)
	return false
}

// updateContainer updates one task or standalone container. It returns the tasks that depend on the change.
func (r *round) updateContainer(k store.Key) (affected map[store.Key]bool) {
	var want []wire.Endpoint
	var running, stopping, waits bool
	switch k.Kind {
	case object.KindTask:
		if t, ok := r.snap.Tasks.Get(k.ID); ok {
			want = taskEndpoints(r.snap, t, r.waiting.running[t.ServiceID] == 0)
			waits = dependsOnOthers(t)
			running = t.Status.State == swarm.TaskStateRunning
			stopping = running && (stops(t) || t.Leaving)
		}
	default:
		if g, ok := r.snap.StandaloneAttachments.Get(k.ID); ok {
			want = standaloneEndpoints(r.snap, g)
		}
	}
	was := r.attached[k]
	if was == nil {
		was = &attachedContainer{}
	}
	now := r.putEndpoints(k.ID, want)
	for _, network := range was.networks {
		if !slices.Contains(now.networks, network) {
			r.put(network, factKey{kindEndpoint, k.ID}, nil)
		}
	}
	r.count(now, +1) // first, so that no count falls to zero in between
	r.count(was, -1)
	now.since(was, r.version)
	if r.first && now.active == 0 && running {
		now.active = r.version // an earlier leader may have sent it as active
	}
	now.stopping = stopping
	now.serves = running && !waits && now.state == wire.EndpointActive && now.service != ""
	now.waits = waits && now.service != ""
	if r.attached[k] = now; len(now.networks) == 0 {
		delete(r.attached, k)
	} else if stopping && (r.first || !was.stopping && was.active > 0) {
		r.changed.Stops = append(r.changed.Stops, Stop{Task: k.ID, Node: now.node, Networks: now.networks, Active: now.active, Drained: now.drained})
	}
	return r.waiting.note(k, was, now)
}

// since fills in the versions at which the container became active and began to drain;
// was is the container before the change.
func (m *attachedContainer) since(was *attachedContainer, version uint64) {
	switch {
	case m.state == wire.EndpointPrepared:
		return
	case was.active > 0:
		m.active = was.active
	case m.state == wire.EndpointActive:
		m.active = version
	}
	if m.state == wire.EndpointDraining {
		m.drained = version
		if was.state == wire.EndpointDraining {
			m.drained = was.drained
		}
	}
}

// putEndpoints stores the endpoints of a container and returns the container with those
// that are valid.
func (r *round) putEndpoints(id string, want []wire.Endpoint) *attachedContainer {
	now := new(attachedContainer)
	for i := range want {
		e := &want[i]
		if r.put(e.Network, factKey{kindEndpoint, id}, &wire.NetworkItem{Endpoint: e}) {
			now.node, now.service, now.state = e.Node, e.Service, e.State
			now.networks = append(now.networks, e.Network)
		}
	}
	return now
}

// count adds a container n times to the counts.
func (r *round) count(m *attachedContainer, n int) {
	for _, network := range m.networks {
		if m.service != "" && r.uses.add(m.service, network, n) {
			r.dirtyServices[m.service] = true
		}
		if r.on.add(m.node, network, n) {
			r.changed.Nodes[m.node] = true
			if r.unconnected[m.node] || r.snap.BeyondMesh(m.node) {
				r.host(m.node)
			}
			o := r.overlay(network)
			if n > 0 {
				o.nodes[m.node] = true
			} else {
				delete(o.nodes, m.node)
			}
			r.tidy(network)
		}
	}
}
