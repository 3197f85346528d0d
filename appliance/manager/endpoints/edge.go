package endpoints

import (
	"maps"
	"slices"
	"strings"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/httproute"
	"skep/store/object"
)

// newFormat is the level from which a node can decode a [wire.Gap], and the facts that are [wire.EdgeFact.IsNew].
const newFormat object.Format = 7

// edge has the facts about the proxy, the relay and floating addresses.
type edge struct {
	// common are the facts for all nodes, and routes those for the nodes that run the proxy.
	common, routes feed
	// gaps has the facts of gaps.go.
	gaps feed
	// newer has the facts for all nodes of newFormat.
	newer feed
	// relays has the facts for the nodes in withoutIPv4. It is empty while the proxy is enabled, when all nodes relay.
	relays      feed
	withoutIPv4 map[string]bool
	// facts has the keys of the facts that each object gave.
	facts map[store.Key][]factKey
	// settings are those that the facts were derived with; nil while the proxy is not enabled.
	settings *object.Proxy
	proxies  map[string]bool // the nodes that are to run it
	// guarded has the services whose facts depend on the routes of others.
	guarded map[store.Key]bool
}

func newEdge() edge {
	return edge{
		common: newFeed(), routes: newFeed(), gaps: newFeed(), newer: newFeed(),
		relays: newFeed(), withoutIPv4: map[string]bool{},
		facts: map[store.Key][]factKey{}, proxies: map[string]bool{}, guarded: map[store.Key]bool{},
	}
}

// followEdge updates the facts that the changed objects give.
func (r *round) followEdge(keys []store.Key) {
	dirty := map[store.Key]bool{}
	everyService := false
	if now := httproute.Proxy(r.snap); now != r.edge.settings {
		r.edge.settings, everyService = now, true
		keys = slices.Concat(keys, r.edgeKeys())
		for n := range r.snap.Nodes.All() {
			r.proxyOn(n.ID)
		}
	}
	for _, k := range keys {
		switch k.Kind {
		case object.KindNode:
			r.proxyOn(k.ID)
			r.followFamily(k.ID)
		case object.KindSecret:
			everyService = everyService || r.edge.settings != nil
		case object.KindService:
			dirty[k] = true
			delete(r.edge.guarded, k)
			if svc, ok := r.snap.Services.Get(k.ID); ok && len(svc.AuthPaths) > 0 {
				r.edge.guarded[k] = true
			}
			maps.Copy(dirty, r.edge.guarded)
		case object.KindProxy, object.KindCertificate, object.KindAddress:
			dirty[k] = true
		default:
		}
	}
	if everyService {
		for s := range r.snap.Services.All() {
			dirty[store.KeyOf(s)] = true
		}
	}
	for k := range dirty {
		r.setEdge(k, edgeFacts(r.snap, k))
		if k.Kind == object.KindService {
			r.setGap(k.ID)
		}
	}
}

// edgeKeys returns the keys of all objects that gave facts or may do so, but for new services.
func (b *State) edgeKeys() []store.Key {
	keys := []store.Key{{Kind: object.KindProxy, ID: object.ProxyID}}
	for k := range b.edge.facts {
		keys = append(keys, k)
	}
	for c := range b.snap.Certificates.All() {
		keys = append(keys, store.KeyOf(c))
	}
	for a := range b.snap.Addresses.All() {
		keys = append(keys, store.KeyOf(a))
	}
	return keys
}

// proxyOn updates whether a node is to run the proxy.
func (r *round) proxyOn(node string) {
	n, ok := r.snap.Nodes.Get(node)
	runs := ok && httproute.Runs(r.snap, n)
	if runs == r.edge.proxies[node] {
		return
	}
	r.changed.Nodes[node] = true
	if r.edge.proxies[node] = true; !runs {
		delete(r.edge.proxies, node)
	}
}

// followFamily updates whether a node is without IPv4.
func (r *round) followFamily(node string) {
	n, ok := r.snap.Nodes.Get(node)
	without := ok && n.WithoutIPv4()
	if without != r.edge.withoutIPv4[node] {
		r.changed.Nodes[node] = true
	}
	delete(r.edge.withoutIPv4, node)
	if without {
		r.edge.withoutIPv4[node] = true
	}
}

// announce notes that a fact has changed. Most swarms have no node without IPv4, and then wake no session for its facts.
func (r *round) announce(k factKey) {
	if k.kind == kindIPv6Only {
		maps.Copy(r.changed.Nodes, r.edge.withoutIPv4)
	} else {
		r.changed.All = true
	}
}

// setEdge replaces the facts of an object.
func (r *round) setEdge(of store.Key, facts []wire.EdgeFact) {
	var now []factKey
	for i := range facts {
		k := factKey{kindRoute, facts[i].ID}
		if strings.HasSuffix(k.id, ipv6OnlyRelay) {
			k.kind = kindIPv6Only
		} else if facts[i].IsNew() {
			k.kind = kindNew
		} else if facts[i].Relay != nil || facts[i].Address != nil || facts[i].Bound != nil {
			k.kind = kindCommon
		}
		item, err := wire.NetworkItem{Edge: &facts[i]}.Encoded()
		if err != nil {
			r.refused(err)
			continue
		}
		now = append(now, k)
		if r.edge.feedOf(k).set(k, item, r.version) {
			r.announce(k)
		}
	}
	for _, k := range r.edge.facts[of] {
		if !slices.Contains(now, k) {
			deletion := gone(wire.NetworkItem{Edge: &wire.EdgeFact{ID: k.id}})
			r.edge.feedOf(k).drop(k, deletion, r.version)
			r.announce(k)
		}
	}
	if r.edge.facts[of] = now; len(now) == 0 {
		delete(r.edge.facts, of)
	}
}

func (e *edge) feedOf(k factKey) *feed {
	switch k.kind {
	case kindCommon:
		return &e.common
	case kindNew:
		return &e.newer
	case kindIPv6Only:
		return &e.relays
	default:
		return &e.routes
	}
}

// edgeFeeds returns the feeds that the node of a session is sent. The first is always the common one.
func (b *State) edgeFeeds(node string, format object.Format) []*feed {
	if b.unconnected[node] {
		return nil
	}
	var more []*feed
	switch {
	case b.edge.proxies[node] && format >= newFormat:
		more = []*feed{&b.edge.routes, &b.edge.gaps}
	case b.edge.proxies[node]:
		more = []*feed{&b.edge.routes}
	case b.edge.withoutIPv4[node]:
		more = []*feed{&b.edge.relays}
	}
	if format >= newFormat && len(b.edge.newer.facts) > 0 {
		more = append(more, &b.edge.newer)
	}
	if len(more) == 0 && len(b.edge.common.facts) == 0 {
		return nil
	}
	return append([]*feed{&b.edge.common}, more...)
}

// Unconfirmed returns, in order, the nodes that are up and run the proxy, but have not confirmed that they
// follow a version or a later one. The version must be one at which the facts for proxies changed.
func (a *Subscribers) Unconfirmed(version uint64) (nodes []string) {
	if a.state.version < version {
		version = ^uint64(0)
	}
	for node := range a.state.edge.proxies {
		c := a.cursors[node]
		_, ok := a.state.snap.Nodes.Get(node)
		if ok && a.state.up[node] && (c == nil || c.acked < version) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}
