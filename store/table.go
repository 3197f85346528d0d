package store

import (
	"encoding/binary"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/tidwall/btree"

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
)

// Table holds all objects of one kind at one moment. It never changes, and its
// objects must not be changed.
//
// Its trees hold each T as any. Every package that uses a [Snapshot] compiles all methods of each
// type of tree in it, so a type for each kind would multiply the time of a build.
type Table[T object.Object] struct {
	schema *schema[T]
	rows   *btree.BTreeG[row]
	orders []*btree.BTreeG[any] // as schema.orders
}

// row is an object with the first bytes of its ID. They decide most comparisons, which
// would else miss the processor's cache twice: for the object and for its ID.
type row struct {
	prefix uint64
	object any
}

func (s *schema[T]) row(o T) row {
	var first [8]byte
	copy(first[:], s.id.key(o))
	return row{binary.BigEndian.Uint64(first[:]), o}
}

// schema defines how the objects of a kind are ordered. All tables of the kind in
// one store share it.
type schema[T object.Object] struct {
	kind   object.Kind
	id     order[T]
	orders []order[T]
	// pool holds objects that are only used as search keys.
	pool sync.Pool
}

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

func (o order[T]) has(t T) bool { return o.only == nil || o.only(t) }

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

func newTable[S any, T pointerTo[S]](id order[T], orders ...order[T]) *Table[T] {
	s := &schema[T]{kind: T(nil).Kind(), id: id, orders: orders}
	s.pool.New = func() any { return T(new(S)) }
	t := &Table[T]{schema: s, rows: tree(func(a, b row) bool {
		return a.prefix < b.prefix || a.prefix == b.prefix && id.group(a.object.(T), b.object.(T)) < 0
	})}
	for _, o := range orders {
		compare := s.compare(o)
		t.orders = append(t.orders, tree(func(a, b any) bool { return compare(a.(T), b.(T)) < 0 }))
	}
	return t
}

// compare returns the whole order of an index.
func (s *schema[T]) compare(o order[T]) func(a, b T) int {
	return func(a, b T) int {
		c := o.group(a, b)
		if c == 0 && o.within != nil {
			c = o.within(a, b)
		}
		if c == 0 {
			c = s.id.group(a, b)
		}
		return c
	}
}

func tree[T any](less func(a, b T) bool) *btree.BTreeG[T] {
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}

// Get returns the object with this ID.
func (t *Table[T]) Get(id string) (T, bool) {
	p := t.schema.pool.Get().(T)
	t.schema.id.search(p, id)
	r, _ := t.rows.Get(t.schema.row(p))
	t.schema.pool.Put(p) // only the ID was set
	o, ok := r.object.(T)
	return o, ok
}

// All returns every object, ordered by ID.
func (t *Table[T]) All() iter.Seq[T] {
	return func(yield func(T) bool) { t.rows.Scan(func(r row) bool { return yield(r.object.(T)) }) }
}

// WithPrefix returns the objects whose IDs begin with prefix, ordered by ID.
func (t *Table[T]) WithPrefix(prefix string) iter.Seq[T] {
	return func(yield func(T) bool) {
		p := t.schema.pool.New().(T)
		t.schema.id.search(p, prefix)
		t.rows.Ascend(t.schema.row(p), func(r row) bool { return strings.HasPrefix(r.object.(T).Key(), prefix) && yield(r.object.(T)) })
	}
}

// Len returns the number of objects.
func (t *Table[T]) Len() int { return t.rows.Len() }

// By returns the objects of one group of an index, ordered by ID unless the index says
// otherwise.
func (t *Table[T]) By(ix Index, key string) iter.Seq[T] {
	o, rows := t.index(ix)
	return func(yield func(T) bool) {
		p := t.schema.pool.New().(T)
		o.search(p, key)
		rows.Ascend(p, func(v any) bool { return o.group(v.(T), p) == 0 && yield(v.(T)) })
	}
}

// Ordered returns every object of an index, group after group.
func (t *Table[T]) Ordered(ix Index) iter.Seq[T] {
	_, rows := t.index(ix)
	return func(yield func(T) bool) { rows.Scan(func(v any) bool { return yield(v.(T)) }) }
}

// Groups returns the keys of an index, without a look at each object.
func (t *Table[T]) Groups(ix Index) iter.Seq[string] {
	o, rows := t.index(ix)
	return func(yield func(string) bool) {
		p := t.schema.pool.New().(T)
		for first, more := rows.Min(); more && yield(o.key(first.(T))); {
			o.search(p, o.key(first.(T))+"\x00") // the next possible key
			more = false
			rows.Ascend(p, func(v any) bool {
				first, more = v, true
				return false
			})
		}
	}
}

func (t *Table[T]) index(ix Index) (order[T], *btree.BTreeG[any]) {
	for i, o := range t.schema.orders {
		if o.by == ix {
			return o, t.orders[i]
		}
	}
	panic("table of " + string(t.schema.kind) + " has no index by " + string(ix))
}

// draft returns a copy that may be changed until it is published.
func (t *Table[T]) draft() *Table[T] {
	d := &Table[T]{schema: t.schema, rows: t.rows.Copy(), orders: make([]*btree.BTreeG[any], len(t.orders))}
	for i, o := range t.orders {
		d.orders[i] = o.Copy()
	}
	return d
}

// put returns the object that o replaces, or nil.
func (t *Table[T]) put(o T) T {
	replaced, _ := t.rows.Set(t.schema.row(o))
	old, had := replaced.object.(T)
	for i, tr := range t.orders {
		index, inPlace := &t.schema.orders[i], false
		if index.has(o) {
			_, inPlace = tr.Set(o)
		}
		if had && !inPlace && index.has(old) {
			tr.Delete(old)
		}
	}
	return old
}

// fillIndexes adds all rows to the empty indexes. It sorts them into their groups first
// and then only appends: a search in an index would miss the cache at each comparison.
func (t *Table[T]) fillIndexes() {
	var all sync.WaitGroup
	for i, o := range t.schema.orders {
		all.Go(func() {
			groups := map[string][]T{}
			for row := range t.All() {
				if key := o.key(row); o.has(row) {
					groups[key] = append(groups[key], row)
				}
			}
			for _, key := range slices.Sorted(maps.Keys(groups)) {
				if o.within != nil {
					slices.SortFunc(groups[key], t.schema.compare(o))
				}
				for _, row := range groups[key] {
					t.orders[i].Load(row)
				}
			}
		})
	}
	all.Wait()
}

func (t *Table[T]) drop(o T) {
	t.rows.Delete(t.schema.row(o))
	for i, tr := range t.orders {
		if t.schema.orders[i].has(o) {
			tr.Delete(o)
		}
	}
}
