package store

// Tables are typed, but commands and saved snapshots name an object's kind by a string. This file
// connects the two without reflection: each entry of [kinds] is a generic value behind an interface.

import "skep/store/object"

// kind describes how the objects of type T are stored. Only table and id are required.
type kind[T object.Object] struct {
	// table returns the address of the kind's field in a snapshot.
	table func(*Snapshot) **Table[T]
	// id orders the objects by their keys.
	id order[T]
	// name returns the address of an object's name. A kind with names has the index [ByName].
	name func(T) *string
	// indexes are the other indexes.
	indexes []order[T]
	// conflict returns an error if o may not have the same name as other. If it is nil, names
	// need not be unique.
	conflict func(o, other T, name string) error
	// grows is set if users create such objects, which a leader with a full disk refuses: see [Grows].
	grows bool
	// alwaysSaved is set for the kinds that every saved snapshot has a section for. A new kind must not have it.
	alwaysSaved bool
}

// anyKind is a [kind] of any type. Methods that take an object panic if it is of another kind.
type anyKind interface {
	kind() object.Kind
	// newObject returns an empty object.
	newObject() object.Object
	// shallowCopy returns a copy of the outermost struct of o.
	shallowCopy(o object.Object) object.Object
	nameOf(o object.Object) string
	// checkName returns an error if the name of o conflicts with that of another object in s.
	checkName(s *Snapshot, o object.Object) error
	countsAsGrowth() bool
	// optional reports whether a saved snapshot has no section for the kind while it has no objects.
	optional() bool

	// treeIn returns the tree of the kind's table in s, and setTree replaces that table.
	treeIn(s *Snapshot) *tree
	setTree(s *Snapshot, t *tree)
	newSchema() *schema
}

// kindByName has the entries of [kinds].
var kindByName = func() map[object.Kind]anyKind {
	all := map[object.Kind]anyKind{}
	for _, k := range kinds {
		all[k.kind()] = k
	}
	return all
}()

// pointerTo is an object whose struct is S. Generic code needs S to allocate and copy objects.
type pointerTo[S any] interface {
	*S
	object.Object
}

// definedKind implements [anyKind].
type definedKind[S any, T pointerTo[S]] struct{ def kind[T] }

func define[S any, T pointerTo[S]](k kind[T]) anyKind {
	if k.name != nil {
		k.indexes = append([]order[T]{byName(k.name)}, k.indexes...)
	}
	return &definedKind[S, T]{k}
}

func (*definedKind[S, T]) kind() object.Kind { return T(nil).Kind() }

func (*definedKind[S, T]) newObject() object.Object { return T(new(S)) }

func (*definedKind[S, T]) shallowCopy(o object.Object) object.Object {
	c := *o.(T)
	return T(&c)
}

func (k *definedKind[S, T]) nameOf(o object.Object) string {
	if k.def.name == nil {
		return ""
	}
	return *k.def.name(o.(T))
}

func (k *definedKind[S, T]) checkName(s *Snapshot, o object.Object) error {
	if k.def.conflict == nil {
		return nil
	}
	name := k.nameOf(o)
	for other := range (*k.def.table(s)).By(ByName, name) {
		if other.Key() == o.Key() {
			continue
		}
		if err := k.def.conflict(o.(T), other, name); err != nil {
			return err
		}
	}
	return nil
}

func (k *definedKind[S, T]) countsAsGrowth() bool { return k.def.grows }

func (k *definedKind[S, T]) optional() bool { return !k.def.alwaysSaved }

func (k *definedKind[S, T]) treeIn(s *Snapshot) *tree { return reveal((*k.def.table(s)).tree) }

func (k *definedKind[S, T]) setTree(s *Snapshot, t *tree) {
	*k.def.table(s) = &Table[T]{hiddenTree{t}}
}

func (k *definedKind[S, T]) newSchema() *schema {
	s := &schema{kind: k.kind(), id: k.def.id.untyped(k.def.id)}
	s.probes.New = func() any { return T(new(S)) }
	for _, o := range k.def.indexes {
		s.orders = append(s.orders, o.untyped(k.def.id))
	}
	return s
}
