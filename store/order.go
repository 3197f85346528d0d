package store

import (
	"strings"

	"skep/store/object"
)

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
	// Leaving is ByNode for the tasks that are marked so and have not ended.
	Leaving Index = "leaving"
	// ByKey orders nodes by their KeyHash.
	ByKey Index = "key"
	// ByStack orders releases by their stack.
	ByStack Index = "stack"
)

// order groups objects.
type order[T object.Object] struct {
	by    Index
	group func(a, b T) int
	// within, if not nil, orders the objects of a group before their IDs do.
	within func(a, b T) int
	// search puts an object at the beginning of the group of a key.
	search func(t T, key string)
	// key returns the key of an object's group. Keys are ordered as the groups are.
	key func(t T) string
	// only, if not nil, selects the objects of the index.
	only func(t T) bool
}

// where returns the same order for some of the objects.
func (o order[T]) where(ix Index, only func(T) bool) order[T] {
	o.by, o.only = ix, only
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

// byDerived returns an order by a key that is no field.
func byDerived[T object.Object](ix Index, key func(T) string, search func(T, string)) order[T] {
	return order[T]{by: ix, group: func(a, b T) int { return strings.Compare(key(a), key(b)) }, search: search, key: key}
}

// anyOrder is an [order] for objects that are held as any.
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

// untyped returns o for objects whose IDs have the order id.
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
