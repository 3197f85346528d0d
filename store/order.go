package store

import (
	"strings"

	"skep/store/object"
)

// A table keeps its objects in a B-tree by ID, and in one more B-tree for each index (tree.go). This file defines how
// those trees are sorted. An index sorts objects into groups with the same key, such as the tasks of one node. A lookup
// seeks to the beginning of a group, and reads until the key changes.

// Index names an additional order of a table.
type Index string

// The indexes. Using one that a table does not have panics.
const (
	// ByName orders by name, ignoring case. A node's name is its host name.
	ByName Index = "name"
	// ByService orders tasks and revisions by service, and the tasks of one by slot.
	ByService Index = "service"
	// Unsettled is ByService for the tasks that are on their way to run or to end.
	Unsettled Index = "unsettled"
	// ByNode orders tasks by node.
	ByNode Index = "node"
	// Leaving is ByNode for the tasks that have Task.Leaving set and have not ended.
	Leaving Index = "leaving"
	// ByKey orders nodes by their KeyHash.
	ByKey Index = "key"
	// ByStack orders releases by their stack.
	ByStack Index = "stack"
)

// order defines an index of the objects of type T.
type order[T object.Object] struct {
	by Index
	// group compares the keys of two objects. It returns 0 if they are in the same group.
	group func(a, b T) int
	// within, if not nil, orders the objects of a group before their IDs do.
	within func(a, b T) int
	// search writes key into the blank object t, which then sorts at the beginning of that key's group. A B-tree can
	// only be searched with an object.
	search func(t T, key string)
	// key returns the key of an object's group. Keys are ordered as the groups are.
	key func(t T) string
	// only, if not nil, selects the objects of the index.
	only func(t T) bool
}

// where returns the same order as a new index ix, which has only the objects that only selects.
func (o order[T]) where(ix Index, only func(T) bool) order[T] {
	o.by = ix
	o.only = only
	return o
}

// by returns an order by the string that field points to.
func by[T object.Object](ix Index, field func(T) *string) order[T] {
	return order[T]{
		by:     ix,
		group:  func(a, b T) int { return strings.Compare(*field(a), *field(b)) },
		search: func(t T, key string) { *field(t) = key },
		key:    func(t T) string { return *field(t) },
	}
}

func byID[T object.Object](field func(T) *string) order[T] { return by("", field) }

func byName[T object.Object](field func(T) *string) order[T] {
	return byDerived(ByName, func(t T) string { return strings.ToLower(*field(t)) }, func(t T, key string) { *field(t) = key })
}

// byDerived returns an order by a key that is computed from the object.
func byDerived[T object.Object](ix Index, key func(T) string, search func(T, string)) order[T] {
	return order[T]{by: ix, group: func(a, b T) int { return strings.Compare(key(a), key(b)) }, search: search, key: key}
}

// anyOrder is an [order] without its type parameter, so that the tables of all kinds can share one implementation.
type anyOrder struct {
	by Index
	// compare is the whole order: by group, within the group, and by ID.
	group, compare func(a, b any) int
	// sortsGroups is set if the objects of a group are not just in the order of their IDs.
	sortsGroups bool
	search      func(o any, key string)
	key         func(o any) string
	has         func(o any) bool
}

// untyped converts o to an anyOrder. id is the order by ID, which breaks ties.
func (o order[T]) untyped(id order[T]) anyOrder {
	return anyOrder{
		by:    o.by,
		group: func(a, b any) int { return o.group(a.(T), b.(T)) },
		compare: func(x, y any) int {
			a, b := x.(T), y.(T)
			c := o.group(a, b)
			if c == 0 && o.within != nil {
				c = o.within(a, b)
			}
			if c == 0 {
				c = id.group(a, b)
			}
			return c
		},
		sortsGroups: o.within != nil,
		search:      func(t any, key string) { o.search(t.(T), key) },
		key:         func(t any) string { return o.key(t.(T)) },
		has:         func(t any) bool { return o.only == nil || o.only(t.(T)) },
	}
}
