package store

import (
	"iter"

	"skep/store/object"
)

// Table holds all objects of one kind at one moment. It never changes, and its
// objects must not be changed.
//
// Go compiles all methods of a generic type again in every package that can reach the type, even
// through unexported fields. Some sixty packages use a [Snapshot], and its tables with their B-trees
// would be a third of the time of a build. So a Table only adds the type to a [tree], which it hides.
type Table[T object.Object] struct {
	tree hiddenTree
}

// Get returns the object with this ID.
func (t *Table[T]) Get(id string) (T, bool) {
	o, ok := t.tree.get(id).(T)
	return o, ok
}

// Find finds an object by its full ID, else by its exact name, else by a unique
// prefix of its ID.
func (t *Table[T]) Find(ref string) (T, error) {
	found, err := t.tree.find(ref)
	o, _ := found.(T)
	return o, err
}

// Len returns the number of objects.
func (t *Table[T]) Len() int { return t.tree.count() }

// All returns every object, ordered by ID.
func (t *Table[T]) All() iter.Seq[T] {
	return func(yield func(T) bool) { t.tree.all(func(o any) bool { return yield(o.(T)) }) }
}

// WithPrefix returns the objects whose IDs begin with prefix, ordered by ID.
func (t *Table[T]) WithPrefix(prefix string) iter.Seq[T] {
	return func(yield func(T) bool) { t.tree.withPrefix(prefix, func(o any) bool { return yield(o.(T)) }) }
}

// WithNamePrefix returns the objects whose names begin with prefix, ignoring case. The kind must have the index [ByName].
func (t *Table[T]) WithNamePrefix(prefix string) iter.Seq[T] {
	return func(yield func(T) bool) { t.tree.withNamePrefix(prefix, func(o any) bool { return yield(o.(T)) }) }
}

// By returns the objects of one group of an index, ordered by ID unless the index says
// otherwise.
func (t *Table[T]) By(ix Index, key string) iter.Seq[T] {
	return func(yield func(T) bool) { t.tree.by(ix, key, func(o any) bool { return yield(o.(T)) }) }
}

// Ordered returns every object of an index, group after group.
func (t *Table[T]) Ordered(ix Index) iter.Seq[T] {
	return func(yield func(T) bool) { t.tree.ordered(ix, func(o any) bool { return yield(o.(T)) }) }
}

// Groups returns the keys of an index, without a look at each object.
func (t *Table[T]) Groups(ix Index) iter.Seq[string] {
	return func(yield func(string) bool) { t.tree.groups(ix, yield) }
}
