package store

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/tidwall/btree"

	"skep/store/object"
)

// tree holds the objects of a [Table]: one B-tree sorted by ID, and one for each index. The B-trees are copied on write,
// so a snapshot never changes, and the next one shares all unchanged nodes with it.
type tree struct {
	schema *schema
	rows   *btree.BTreeG[row]
	orders []*btree.BTreeG[any] // the indexes, parallel to schema.orders
}

// row is an object with the first 8 bytes of its ID. The prefix decides most comparisons. Without it, each would miss
// the processor's cache twice: for the object and for its ID.
type row struct {
	prefix uint64
	object any
}

// schema defines how the objects of a kind are ordered. All trees of the kind in
// one store share it.
type schema struct {
	kind   object.Kind
	id     anyOrder
	orders []anyOrder
	// probes holds objects that are only used as search keys.
	probes sync.Pool
}

func (s *schema) row(o any) row {
	var first [8]byte
	copy(first[:], s.id.key(o))
	return row{binary.BigEndian.Uint64(first[:]), o}
}

func newTree(s *schema) *tree {
	options := btree.Options{NoLocks: true}
	t := &tree{schema: s, rows: btree.NewBTreeGOptions(func(a, b row) bool {
		return a.prefix < b.prefix || a.prefix == b.prefix && s.id.group(a.object, b.object) < 0
	}, options)}
	for _, order := range s.orders {
		compare := order.compare
		t.orders = append(t.orders, btree.NewBTreeGOptions(func(a, b any) bool { return compare(a, b) < 0 }, options))
	}
	return t
}

func (t *tree) index(ix Index) (*anyOrder, *btree.BTreeG[any]) {
	for i := range t.schema.orders {
		if order := &t.schema.orders[i]; order.by == ix {
			return order, t.orders[i]
		}
	}
	panic("table of " + string(t.schema.kind) + " has no index by " + string(ix))
}

// draft returns a copy that may be changed until it is published.
func (t *tree) draft() *tree {
	// Copy writes to the header of its tree, and a [Fork] may draft from t at the same time. So each takes its own header.
	d := &tree{schema: t.schema, rows: new(*t.rows).Copy(), orders: make([]*btree.BTreeG[any], len(t.orders))}
	for i, o := range t.orders {
		d.orders[i] = new(*o).Copy()
	}
	return d
}

// put inserts or replaces an object, and updates the indexes. It returns the object that o replaces, or nil.
func (t *tree) put(o any) (old any) {
	replaced, had := t.rows.Set(t.schema.row(o))
	for i, objects := range t.orders {
		order := &t.schema.orders[i]
		inPlace := false
		if order.has(o) {
			_, inPlace = objects.Set(o)
		}
		// If the object's key has changed, or the index no longer selects it, its old entry is still there.
		if had && !inPlace && order.has(replaced.object) {
			objects.Delete(replaced.object)
		}
	}
	return replaced.object
}

func (t *tree) drop(o any) {
	t.rows.Delete(t.schema.row(o))
	for i, objects := range t.orders {
		if t.schema.orders[i].has(o) {
			objects.Delete(o)
		}
	}
}

// fillIndexes adds all rows to the empty indexes, in parallel. It sorts the objects first and then only appends them,
// because inserting each by a search would miss the processor's cache at every comparison.
func (t *tree) fillIndexes() {
	var all sync.WaitGroup
	for i, order := range t.schema.orders {
		all.Go(func() {
			groups := map[string][]any{}
			t.rows.Scan(func(r row) bool {
				if key := order.key(r.object); order.has(r.object) {
					groups[key] = append(groups[key], r.object)
				}
				return true
			})
			for _, key := range slices.Sorted(maps.Keys(groups)) {
				if order.sortsGroups {
					slices.SortFunc(groups[key], order.compare)
				}
				for _, o := range groups[key] {
					t.orders[i].Load(o)
				}
			}
		})
	}
	all.Wait()
}
