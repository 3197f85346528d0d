package endpoints

import (
	"container/list"
	"iter"
	"slices"

	"skep/appliance/wire"
)

// remembered is the least number of deleted facts that a feed keeps. A node that has
// not seen a deletion which is no longer kept is sent everything.
const remembered = 1024

// kind is the kind of a fact.
type kind byte

const (
	kindHost kind = iota
	kindService
	kindEndpoint
	kindCommon   // a [wire.EdgeFact] for all nodes
	kindRoute    // one for the nodes that run the proxy
	kindGap      // one for those of them that know gaps
	kindNew      // one for the nodes that can decode it, see [wire.EdgeFact.IsNew]
	kindIPv6Only // one for the nodes without IPv4
)

type factKey struct {
	kind kind
	id   string
}

// feed is a set of facts in the order of their last change, so that listing the changes
// since a version costs only as much as there are.
type feed struct {
	facts map[factKey]*list.Element
	order *list.List // of *fact; Invariant: versions never decrease
	gone  int        // number of deleted facts in order
	// base is the version of the last deletion that was forgotten. A node that is behind
	// it needs the complete set.
	base uint64
}

// fact is one item, or the deletion of one.
type fact struct {
	key     factKey
	item    wire.NetworkItem
	version uint64 // when it changed last
}

func newFeed() feed { return feed{facts: map[factKey]*list.Element{}, order: list.New()} }

// set stores a fact with a version and reports whether it differs from before.
func (f *feed) set(k factKey, item wire.NetworkItem, version uint64) bool {
	e := f.facts[k]
	if e == nil {
		f.facts[k] = f.order.PushBack(&fact{k, item, version})
		return true
	}
	was := e.Value.(*fact)
	if was.item.Same(item) {
		return false
	}
	if was.item.Gone {
		f.gone--
	}
	was.item, was.version = item, version
	f.order.MoveToBack(e)
	return true
}

// has reports whether there is a fact with this key that is not deleted.
func (f *feed) has(k factKey) bool {
	e := f.facts[k]
	return e != nil && !e.Value.(*fact).item.Gone
}

// drop replaces a fact by its deletion and reports whether there was one.
func (f *feed) drop(k factKey, gone wire.NetworkItem, version uint64) bool {
	if !f.has(k) {
		return false
	}
	e := f.facts[k]
	was := e.Value.(*fact)
	was.item, was.version = gone, version
	f.order.MoveToBack(e)
	f.gone++
	if live := len(f.facts) - f.gone; f.gone > max(remembered, live) {
		f.forget()
	}
	return true
}

// forget removes the older half of the deletions. It visits all facts, about once for
// as many deletions.
func (f *feed) forget() {
	over := f.gone / 2
	for e := f.order.Front(); e != nil && over > 0; {
		next := e.Next()
		if was := e.Value.(*fact); was.item.Gone {
			f.order.Remove(e)
			delete(f.facts, was.key)
			f.base = was.version
			f.gone--
			over--
		}
		e = next
	}
}

// since returns the facts that changed after a version, the last change first.
func (f *feed) since(version uint64) iter.Seq[wire.NetworkItem] {
	return func(yield func(wire.NetworkItem) bool) {
		for e := f.order.Back(); e != nil; e = e.Prev() {
			if was := e.Value.(*fact); was.version <= version || !yield(was.item) {
				return
			}
		}
	}
}

// appendAll appends the facts that are not deleted.
func (f *feed) appendAll(to []wire.NetworkItem) []wire.NetworkItem {
	to = slices.Grow(to, len(f.facts)-f.gone)
	for e := f.order.Front(); e != nil; e = e.Next() {
		if was := e.Value.(*fact); !was.item.Gone {
			to = append(to, was.item)
		}
	}
	return to
}
