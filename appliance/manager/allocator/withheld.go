package allocator

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/net/ipam"
	"skep/store"
	"skep/store/object"
)

// A node that is out of touch with the leader goes on sending to the task addresses that it last knew, from its proxy
// and from its kernel. If such an address went to another service, that service would get the wrong requests. So when
// a task ends that an absent node may know, its address is withheld: no other service gets it until the node is back
// or removed.
//
// The leader tracks this in memory, and stores the list in each network's record for the next leader.

const (
	// catchUp is how long a node must have been ready again before we assume that it has the current addresses.
	catchUp = 10 * time.Second
	// maxStored limits what is stored for one network. A new leader finds more in ended tasks.
	maxStored = 1024
)

// release says that a task of service has given up an address. began is when the task was created, and ends when it
// ended.
type release struct {
	claim
	service     string
	began, ends time.Time
}

// withheld has the addresses that absent nodes may send to.
type withheld struct {
	// absent has the nodes that are not ready, and since when.
	absent map[string]time.Time
	// recent are the releases of the last [ipam.Quarantine], the oldest first. An absence is noticed late, so a node
	// that is found absent now may have missed them.
	recent []release
	// addresses has the withheld addresses, by network ID. Each entry names the nodes that it waits for, and the one
	// service that may reuse it. An entry without a service is withheld from all.
	addresses map[string]map[netip.Addr]*object.WithheldAddress
	// awaited has the nodes that any entry waits for.
	awaited map[string]bool
	// changed is set for the round in which the number of absent nodes has changed.
	changed bool
	// unstored is set while the records of networks may differ from addresses.
	unstored bool
}

// resume rebuilds the state from a whole snapshot, as a new leader must: from the networks' records, and from ended
// tasks.
func (w *withheld) resume(snap *store.Snapshot, now time.Time) {
	if w.addresses == nil {
		w.addresses, w.awaited = map[string]map[netip.Addr]*object.WithheldAddress{}, map[string]bool{}
		w.absent = map[string]time.Time{}
	}
	for n := range snap.Networks.All() {
		for _, e := range n.Withheld {
			for _, node := range e.Nodes {
				w.add(claim{n.ID, e.Address}, e.Service, node)
			}
		}
	}
	w.seeAllNodes(snap)
	for t := range snap.Tasks.All() {
		// The networks store their withheld addresses, so only tasks that ended in the last minute can be missing.
		recorded := now.Sub(t.UpdatedAt) > ipam.Quarantine
		if object.Over(t) && !recorded {
			w.release(t, t.UpdatedAt)
		}
	}
	slices.SortStableFunc(w.recent, func(a, b release) int { return a.ends.Compare(b.ends) })
}

// follow updates the state from the changes of the store since the snapshot before, which may be nil. It reports
// whether addresses have become free, and returns the time at which more may.
func (w *withheld) follow(before *store.Snapshot, ch store.Changes, now time.Time) (freed bool, next time.Time) {
	for len(w.recent) > 0 && now.Sub(w.recent[0].ends).Abs() > ipam.Quarantine {
		w.recent = w.recent[1:]
	}
	changedKinds := kinds(ch)
	absentBefore := len(w.absent)
	w.unstored = w.unstored || changedKinds[object.KindCluster] // the format level may allow the records now
	if ch.All {
		w.resume(ch.Snapshot, now)
	} else {
		// Thousands of nodes return one by one after an election, so a round must not read them all.
		for _, id := range changed(ch, object.KindNode) {
			w.seeNode(ch.Snapshot, id)
		}
	}
	w.changed = len(w.absent) != absentBefore
	if before != nil {
		for old, current := range ch.Tasks(before) {
			if old != nil && !object.Over(old) && (current == nil || object.Over(current)) {
				w.release(old, now)
			}
		}
	}
	for id := range w.awaited {
		n, member := ch.Snapshot.Nodes.Get(id)
		switch {
		case member && n.Status.State != swarm.NodeStateReady:
			// The node is still absent, so its addresses stay withheld.
		case member && now.Sub(time.Unix(0, n.StateSince)).Abs() < catchUp:
			next = loop.Earliest(next, time.Unix(0, n.StateSince).Add(catchUp))
		default: // the node was removed, or has caught up
			w.forget(id)
			freed = true
		}
	}
	return freed, next
}

// seeAllNodes calls seeNode for the nodes that the swarm has, and for absent ones that it may have lost.
func (w *withheld) seeAllNodes(snap *store.Snapshot) {
	for id := range w.absent {
		w.seeNode(snap, id)
	}
	for n := range snap.Nodes.All() {
		w.seeNode(snap, n.ID)
	}
}

// seeNode notes whether a node is absent. An absence is noticed late, so a newly absent node is assumed
// to have missed the recent releases, too.
func (w *withheld) seeNode(snap *store.Snapshot, id string) {
	n, member := snap.Nodes.Get(id)
	if !member || n.Status.State == swarm.NodeStateReady {
		delete(w.absent, id)
		return
	}
	if _, known := w.absent[id]; !known {
		since := time.Unix(0, n.StateSince)
		w.absent[id] = since
		for _, r := range w.recent {
			w.missed(r, id, since)
		}
	}
	w.unstored = w.unstored || w.awaited[id]
}

// release notes that a task has ended at the given time, and withholds its addresses for the nodes that are absent.
func (w *withheld) release(t *object.Task, at time.Time) {
	for _, n := range t.Networks {
		for _, c := range appendClaims(nil, n) {
			r := release{claim: c, service: t.ServiceID, began: t.CreatedAt, ends: at}
			w.recent = append(w.recent, r)
			for node, since := range w.absent {
				w.missed(r, node, since)
			}
		}
	}
}

// missed withholds a released address for a node that has been absent since the given time. If the task was created
// later, the node has never learned of it, and the address stays free.
func (w *withheld) missed(r release, node string, since time.Time) {
	if !r.began.After(since) {
		w.add(r.claim, r.service, node)
	}
}

// add withholds an address of a service until a node is back.
func (w *withheld) add(c claim, service, node string) {
	if w.addresses[c.network] == nil {
		w.addresses[c.network] = map[netip.Addr]*object.WithheldAddress{}
	}
	e := w.addresses[c.network][c.address]
	switch {
	case e == nil:
		e = &object.WithheldAddress{Address: c.address, Service: service}
		w.addresses[c.network][c.address] = e
	case e.Service != service:
		e.Service = "" // absent nodes may know it as an address of either service, so neither may have it
	}
	if i, has := slices.BinarySearch(e.Nodes, node); !has {
		e.Nodes = slices.Insert(e.Nodes, i, node)
	}
	w.awaited[node] = true
	w.unstored = true
}

// forget ends the wait for a node, and frees the addresses that wait for no other.
func (w *withheld) forget(node string) {
	delete(w.awaited, node)
	w.unstored = true
	for network, entries := range w.addresses {
		maps.DeleteFunc(entries, func(_ netip.Addr, e *object.WithheldAddress) bool {
			if i, has := slices.BinarySearch(e.Nodes, node); has {
				e.Nodes = slices.Delete(e.Nodes, i, i+1)
			}
			return len(e.Nodes) == 0
		})
		if len(entries) == 0 {
			delete(w.addresses, network)
		}
	}
}

// from returns the addresses of a network that a service's tasks may not get. Without a service it
// returns all that are withheld.
func (w *withheld) from(network, service string) (barred map[netip.Addr]bool) {
	for a, e := range w.addresses[network] {
		if service == "" || e.Service != service {
			if barred == nil {
				barred = map[netip.Addr]bool{}
			}
			barred[a] = true
		}
	}
	return barred
}

// of returns the addresses of a network that are withheld for a service.
func (w *withheld) of(network, service string) (own []netip.Addr) {
	for a, e := range w.addresses[network] {
		if service != "" && e.Service == service {
			own = append(own, a)
		}
	}
	slices.SortFunc(own, netip.Addr.Compare)
	return own
}

// record returns what is to be stored for a network.
func (w *withheld) record(network string) (list []object.WithheldAddress) {
	entries := w.addresses[network]
	for _, a := range slices.SortedFunc(maps.Keys(entries), netip.Addr.Compare)[:min(len(entries), maxStored)] {
		list = append(list, object.WithheldAddress{Address: a, Service: entries[a].Service, Nodes: slices.Clone(entries[a].Nodes)})
	}
	return list
}

// storeWithheld brings the records of networks up to date, for the next leader.
func (r *round) storeWithheld() {
	w := &r.withheld
	if !w.unstored {
		return
	}
	// After an election all nodes are unknown for a moment, which is not worth a write. lasting is set if an awaited
	// node is really down or disconnected.
	lasting := false
	for id := range w.awaited {
		n, ok := r.snap.Nodes.Get(id)
		lasting = lasting || ok && n.Status.State != swarm.NodeStateUnknown && n.Status.State != swarm.NodeStateReady
	}
	w.unstored = false
	for n := range r.snap.Networks.All() {
		want := w.record(n.ID)
		notWorthWriting := len(n.Withheld) == 0 && !lasting
		bothEmpty := len(n.Withheld)+len(want) == 0
		if notWorthWriting || bothEmpty || reflect.DeepEqual(n.Withheld, want) {
			continue
		}
		w.unstored = true // until the write is seen
		// A network that this round has already changed is left to a later round.
		if r.networks[n.ID] == nil {
			n = object.Copy(n)
			n.Withheld = want
			r.changes.Update = append(r.changes.Update, n)
		}
	}
}
