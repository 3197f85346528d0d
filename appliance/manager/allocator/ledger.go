package allocator

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/net/ipam"
	"skep/store"
	"skep/store/object"
)

// ledger sums up the addresses that the objects in the store hold, in a book for each
// network. It follows the store, so that the cost of a round is in proportion to the
// changes.
type ledger struct {
	// seen is the snapshot of the books; nil at first.
	seen  *store.Snapshot
	books map[string]*ipam.Book // by network
	// given is what the last round allocated. That write may have failed.
	given []claim
	// fresh are the new tasks of each service.
	fresh map[string]map[*object.Task]bool
	// tasksOn counts the tasks of each service that hold addresses of a network.
	tasksOn map[serviceNetwork]int
}

type serviceNetwork struct{ service, network string }

// claim is one object's hold of an address.
type claim struct {
	network string
	address netip.Addr
}

func newLedger() *ledger {
	return &ledger{books: map[string]*ipam.Book{}, fresh: map[string]map[*object.Task]bool{}, tasksOn: map[serviceNetwork]int{}}
}

// claims returns the addresses that an object holds.
func claims(o object.Object) (out []claim) {
	switch o := o.(type) {
	case *object.Network:
		if o.IPAMOptions == nil || o.VNI == 0 {
			return nil
		}
		for _, c := range o.IPAMOptions.Configs {
			out = append(out, claim{o.ID, c.Gateway})
		}
		for _, a := range o.Auxiliary {
			out = append(out, claim{o.ID, a})
		}
		out = append(out, reservations(o)...)
	case *object.Service:
		for _, v := range o.Endpoint.VirtualIPs {
			out = append(out, claim{v.NetworkID, v.Addr.Addr()})
		}
		out = append(out, reservations(o)...)
	case *object.Task:
		if object.Over(o) {
			return nil
		}
		for _, n := range o.Networks {
			out = appendClaims(out, n)
		}
	case *object.StandaloneAttachment:
		out = appendClaims(out, o.Network)
	}
	return out
}

func appendClaims(out []claim, n object.TaskNetwork) []claim {
	for _, a := range n.Addresses {
		out = append(out, claim{n.ID, a.Addr()})
	}
	return out
}

// gave notes the allocation of an address that its book already holds.
func (l *ledger) gave(c claim) { l.given = append(l.given, c) }

// giveNetwork allocates the addresses of a network itself: its gateways and auxiliary
// addresses.
func (l *ledger) giveNetwork(n *object.Network) {
	for _, c := range claims(n) {
		l.book(n.ID).Hold(c.address)
		l.gave(c)
	}
}

// undo takes back all but the first n allocations of the round. A new round begins by
// undoing all: those that were written come back with the objects.
func (l *ledger) undo(n int) {
	for _, c := range l.given[n:] {
		if b := l.books[c.network]; b != nil {
			b.Drop(c.address)
		}
	}
	l.given = l.given[:n]
}

// follow updates the books with changes and reports whether something was released. It adds
// the services of changed tasks to an agenda.
func (l *ledger) follow(ch store.Changes, agenda loop.Agenda, now time.Time) (freed bool) {
	for _, k := range ch.Keys {
		old, o := l.seen.Get(k.Kind, k.ID), ch.Snapshot.Get(k.Kind, k.ID)
		if old == o {
			continue
		}
		if t, ok := cmp.Or(o, old).(*object.Task); ok {
			agenda[t.ServiceID] = nil
		}
		// In this order, so that what is kept does not rest.
		l.hold(o)
		freed = l.drop(old, now) || freed
		if k.Kind == object.KindNetwork && o == nil {
			delete(l.books, k.ID)
			freed = true
		}
	}
	l.seen = ch.Snapshot
	return freed
}

// count adds a task to fresh and tasksOn, or subtracts it.
func (l *ledger) count(o object.Object, by int) {
	t, ok := o.(*object.Task)
	if !ok || object.Over(t) {
		return
	}
	for _, n := range t.Networks {
		k := serviceNetwork{t.ServiceID, n.ID}
		if l.tasksOn[k] += by; l.tasksOn[k] == 0 {
			delete(l.tasksOn, k)
		}
	}
	if t.Status.State != swarm.TaskStateNew {
		return
	}
	switch tasks := l.fresh[t.ServiceID]; {
	case by < 0:
		if delete(tasks, t); len(tasks) == 0 {
			delete(l.fresh, t.ServiceID)
		}
	case tasks == nil:
		l.fresh[t.ServiceID] = map[*object.Task]bool{t: true}
	default:
		tasks[t] = true
	}
}

func (l *ledger) hold(o object.Object) {
	l.count(o, 1)
	for _, c := range claims(o) {
		l.book(c.network).Hold(c.address)
	}
}

func (l *ledger) drop(o object.Object, now time.Time) (freed bool) {
	l.count(o, -1)
	for _, c := range claims(o) {
		if b := l.books[c.network]; b != nil {
			freed = b.Release(c.address, now) || freed
		}
	}
	return freed
}

func (l *ledger) book(network string) *ipam.Book {
	b := l.books[network]
	if b == nil {
		b = ipam.NewBook()
		l.books[network] = b
	}
	return b
}

// rebuild sums up all objects. It keeps the release times of the earlier books.
func (l *ledger) rebuild(snap *store.Snapshot, now time.Time) (freed bool) {
	before := l.books
	*l = *newLedger()
	l.seen = snap
	for n := range snap.Networks.All() {
		l.book(n.ID)
		l.hold(n)
	}
	latest := latest{}
	for s := range snap.Services.All() {
		l.hold(s)
		latest.see(s)
	}
	for g := range snap.StandaloneAttachments.All() {
		l.hold(g)
		latest.see(g)
	}
	for t := range snap.Tasks.All() {
		l.hold(t)
		latest.see(t)
	}
	latest.resume(l)
	for t := range snap.Tasks.All() {
		l.restEnded(t, now)
	}
	for id, b := range before {
		if l.books[id] != nil {
			l.books[id].Inherit(b, now)
		}
	}
	return true
}

// restEnded lets the addresses of a task that ended lately rest, as far as its
// object tells of it.
func (l *ledger) restEnded(t *object.Task, now time.Time) {
	if !object.Over(t) || t.UpdatedAt.After(now) || now.Sub(t.UpdatedAt) >= ipam.Quarantine {
		return
	}
	for _, n := range t.Networks {
		if b := l.books[n.ID]; b != nil {
			for _, a := range n.Addresses {
				b.Rest(a.Addr(), t.UpdatedAt.Add(ipam.Quarantine))
			}
		}
	}
}

// latest finds the address of each network and family that was given last, as
// far as it can be told: that of the newest object.
type latest map[latestKey]latestValue

type latestKey struct {
	network string
	v6      bool
}

type latestValue struct {
	at      time.Time
	address netip.Addr
}

func (l latest) see(o object.Object) {
	at := o.Metadata().CreatedAt
	var all []claim
	switch o := o.(type) {
	case *object.Task: // also if it ended
		for _, n := range o.Networks {
			all = appendClaims(all, n)
		}
	default:
		all = claims(o)
	}
	for _, c := range all {
		k := latestKey{c.network, c.address.Is6()}
		have := l[k]
		if order := at.Compare(have.at); order > 0 || (order == 0 && have.address.Less(c.address)) {
			l[k] = latestValue{at, c.address}
		}
	}
}

func (l latest) resume(to *ledger) {
	for k, v := range l {
		if b := to.books[k.network]; b != nil {
			b.Resume(v.address)
		}
	}
}
