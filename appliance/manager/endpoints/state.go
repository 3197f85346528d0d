// Package endpoints derives from the store what nodes need for the swarm's networks:
// hosts, networks, services and endpoints, and the state of each.
//
// Each such record is called a fact. [State] follows the store incrementally, and encodes each
// fact once. A node is sent the facts of the networks that its own tasks and
// standalone containers are on and of the routing mesh and, if there are any such
// networks, all hosts. Routes and certificates go only to the nodes that run the proxy
// (edge.go). [Subscribers] tracks how far each node is, and holds back the
// stops of tasks until the nodes send no more connections to them.
//
// The package does no I/O, reads no clock and starts no goroutine. It derives from
// the store alone, so every leader sends the same. Facts that a node would reject are
// not sent.
//
// An endpoint is sent when it has addresses (prepared), becomes active when its task
// runs (or earlier: waiting.go), and draining before the task's node receives the stop. Host names of tasks are
// expanded here, but only from templates that name and compare fields: a loop or printf
// could block the leader, so other names are known to the container alone.
package endpoints

import (
	"maps"
	"slices"
	"strings"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/object"
)

// State is the state of all endpoints as nodes are to see it. It is not safe for
// concurrent use.
type State struct {
	snap     *store.Snapshot // the last snapshot, nil at first
	version  uint64          // its index
	hosts    feed
	up       map[string]bool            // the nodes that connections may be sent to
	infos    map[string]object.NodeInfo // node fields for host name templates
	networks map[string]*overlay        // by ID
	ingress  map[string]bool            // those of the routing mesh
	attached map[store.Key]*attachedContainer
	// services are the networks for which each service has a fact.
	services map[string]map[string]bool
	// uses counts the endpoints of each service by network; on counts those of each
	// node.
	uses, on counts
	// unconnected are the nodes beyond the mesh that have no endpoint. They are sent no
	// network, and are not among the hosts.
	unconnected map[string]bool
	edge        edge
	waiting     waiting
}

// counts are numbers of endpoints, by service or node and by network.
type counts map[string]map[string]int

// add adds n and reports whether the count rose from zero or fell to it.
func (c counts) add(by, network string, n int) bool {
	m := c[by]
	if m == nil {
		m = map[string]int{}
		c[by] = m
	}
	was := m[network]
	if m[network] = was + n; was+n != 0 {
		return was == 0
	}
	if delete(m, network); len(m) == 0 {
		delete(c, by)
	}
	return true
}

// overlay is a network and what is on it.
type overlay struct {
	feed
	born uint64 // version at which it was made; distinguishes it from an earlier one of the same ID
	// item is the network itself. It is sent only while known is set, which is when it
	// has all that nodes need.
	known   bool
	item    wire.NetworkItem
	changed uint64 // the version at which item changed last
	// exists and mesh are the values that the facts on it were derived with.
	exists, mesh bool
	nodes        map[string]bool // where its endpoints are
}

// attachedContainer is a task or a standalone container that has endpoints.
type attachedContainer struct {
	node, service string
	networks      []string
	state         wire.EndpointState
	// active and drained are the versions at which it became active and began to
	// drain; 0 if it was not, or does not.
	active, drained uint64
	stopping        bool // it is a task that runs and is to stop
	// serves and waits are set for the tasks that [waiting] counts.
	serves, waits bool
}

// Changes is the result of [State.Follow].
type Changes struct {
	// All says that there is something to send to all nodes, Nodes to some.
	All   bool
	Nodes map[string]bool
	// Lost are the nodes that went down or were removed.
	Lost []string
	// Stops are the running tasks that were active and now are to stop.
	Stops []Stop
	// Refused are the errors of facts that are not sent because nodes would reject them.
	Refused []error
}

// Stop is a task that is to stop.
type Stop struct {
	Task, Node string
	Networks   []string
	// Active is the version at which the task became active for nodes; the first
	// version if that may have been under an earlier leader.
	Active uint64
	// Drained is the version at which it began to drain.
	Drained uint64
}

// NewState returns an empty state.
func NewState() *State {
	return &State{
		hosts: newFeed(), up: map[string]bool{}, infos: map[string]object.NodeInfo{},
		networks: map[string]*overlay{}, ingress: map[string]bool{}, unconnected: map[string]bool{},
		attached: map[store.Key]*attachedContainer{}, services: map[string]map[string]bool{}, uses: counts{}, on: counts{},
		edge: newEdge(), waiting: waiting{running: map[string]int{}, tasks: map[string]map[store.Key]bool{}},
	}
}

// round is one call of [State.Follow].
type round struct {
	*State
	first   bool
	changed Changes
	touched map[string]bool // the networks with changes
	// Services and containers to derive again once networks and nodes are up to date.
	dirtyServices map[string]bool
	dirtyAttached map[store.Key]bool
}

// Follow updates the state with changes of the store.
func (b *State) Follow(ch store.Changes) Changes {
	if ch.Snapshot == b.snap {
		return Changes{}
	}
	r := &round{
		State: b, first: b.snap == nil, changed: Changes{Nodes: map[string]bool{}}, touched: map[string]bool{},
		dirtyServices: map[string]bool{}, dirtyAttached: map[store.Key]bool{},
	}
	modeChanged := b.snap.WireGuard() != ch.Snapshot.WireGuard()
	before := b.snap
	b.snap, b.version = ch.Snapshot, ch.Snapshot.Index
	keys := ch.Keys
	if ch.All || modeChanged {
		keys = b.all()
	}
	for _, k := range keys {
		switch k.Kind {
		case object.KindNetwork:
			r.network(k.ID)
		case object.KindNode:
			r.node(k.ID)
		case object.KindTask:
			if t, ok := b.snap.Tasks.Get(k.ID); ok && len(t.Networks) > 0 || b.attached[k] != nil {
				r.dirtyAttached[k] = true
			}
		case object.KindStandaloneAttachment:
			r.dirtyAttached[k] = true
		case object.KindService:
			r.dirtyServices[k.ID] = true
		case object.KindRevision:
			id, _, _ := strings.Cut(k.ID, "/")
			r.dirtyServices[id] = true
			for t := range b.snap.Tasks.By(store.ByService, id) {
				if object.RevisionKey(id, t.SpecVersion) == k.ID { // none when the revision is created or deleted
					r.dirtyAttached[store.KeyOf(t)] = true
				}
			}
		default:
		}
	}
	r.updateContainers()
	for id := range r.dirtyServices {
		r.service(id)
	}
	r.followEdge(keys)
	r.followGaps(before, keys)
	for id := range r.touched {
		if o := r.networks[id]; o != nil {
			for node := range o.nodes {
				r.changed.Nodes[node] = true
			}
		}
	}
	return r.changed
}

// all returns the keys of all objects in the state and in the store.
func (b *State) all() (keys []store.Key) {
	for id := range b.networks {
		keys = append(keys, store.Key{Kind: object.KindNetwork, ID: id})
	}
	for n := range b.snap.Networks.All() {
		keys = append(keys, store.KeyOf(n))
	}
	for id := range b.infos {
		keys = append(keys, store.Key{Kind: object.KindNode, ID: id})
	}
	for n := range b.snap.Nodes.All() {
		keys = append(keys, store.KeyOf(n))
	}
	keys = slices.AppendSeq(keys, maps.Keys(b.attached))
	for t := range b.snap.Tasks.All() {
		if len(t.Networks) > 0 {
			keys = append(keys, store.KeyOf(t))
		}
	}
	for g := range b.snap.StandaloneAttachments.All() {
		keys = append(keys, store.KeyOf(g))
	}
	for id := range b.services {
		keys = append(keys, store.Key{Kind: object.KindService, ID: id})
	}
	for s := range b.snap.Services.All() {
		keys = append(keys, store.KeyOf(s))
	}
	return append(keys, b.edgeKeys()...)
}

// refused notes why a fact is not sent.
func (r *round) refused(err error) { r.changed.Refused = append(r.changed.Refused, err) }

// touch notes that a network has changes for its nodes.
func (r *round) touch(id string) {
	r.touched[id] = true
	r.changed.All = r.changed.All || r.ingress[id]
}

// encrypted returns the nodes that share an encrypted network with a node, in order;
// on reports whether the node is on any.
func (b *State) encrypted(node string) (peers []string, on bool) {
	all := map[string]bool{}
	for id := range b.on[node] {
		o := b.networks[id]
		if o == nil || !o.known || o.item.Network == nil || !o.item.Network.Encrypted {
			continue
		}
		on = true
		maps.Copy(all, o.nodes)
	}
	delete(all, node)
	return slices.Sorted(maps.Keys(all)), on
}
