package migration

import (
	"iter"
	"slices"

	"skep/store/object"
)

// State is the part of the swarm's state that [Pending] reads.
type State struct {
	Managers  iter.Seq[*object.Node]
	Services  iter.Seq[*object.Service]
	Configs   iter.Seq[*object.Config]
	Notifiers iter.Seq[*object.Notifier]
	// IsMounted reports whether a service refers to the config with an ID.
	IsMounted func(config string) bool
}

// Tx is a transaction of the store.
type Tx interface {
	Create(o object.Object)
	Update(o object.Object)
	Delete(o object.Object)
	Unused(o object.Object)
}

// Step migrates one object. Each takes a transaction of its own, because a command has a limited size.
type Step struct {
	// Old is the object as it is stored.
	Old   object.Object
	Apply func(Tx)
}

// Pending returns the steps that a state still needs. A step that was applied is not returned again, and it writes
// nothing above [object.BaseFormat]. A new leader must apply them before its loops start.
func Pending(s State) []Step {
	return slices.Concat(keepRoutesOpen(s), movePoolRecords(s), dropWordsKeys(s))
}

func update(old, next object.Object) Step {
	return Step{Old: old, Apply: func(tx Tx) { tx.Update(next) }}
}
