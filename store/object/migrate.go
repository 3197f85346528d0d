package object

// Two facts have a field since format level 4, and had another form before:
//
//	Task.Rebalanced   Task.NotBefore is 1
//	Node.Homes        node labels, skep.home.SERVICE.SLOT
//
// The labels are still how the API shows a home (home.go). The store calls [Migrate] on each object that
// it decodes, so all other code sees the fields at every level. Below level 4 it encodes [OlderForm],
// so a released version can still be a manager of the swarm, or open its state after a downgrade.

// fieldsFormat is the level from which the fields themselves are stored.
const fieldsFormat Format = 4

// rebalancedNotBefore is a time that no restart delay has. It is long past, so a version without
// rebalancing reads it as no delay.
const rebalancedNotBefore = 1

// Migrate moves facts in an older form into their fields. Nothing else may use o yet.
func Migrate(o Object) {
	switch o := o.(type) {
	case *Task:
		if o.NotBefore == rebalancedNotBefore {
			o.NotBefore = 0
			o.Rebalanced = true
		}
	case *Node:
		o.takeHomesFromLabels()
	}
}

// OlderForm is the inverse of [Migrate]. It returns a shallow copy, or o if that has none of the facts.
func OlderForm(o Object) Object {
	switch o := o.(type) {
	case *Task:
		if o.Rebalanced {
			older := *o
			older.Rebalanced = false
			older.NotBefore = rebalancedNotBefore // a move has no delay that this could hide
			return &older
		}
	case *Node:
		if len(o.Homes) > 0 {
			older := *o
			older.Node = o.Shown()
			older.Homes = nil
			return &older
		}
	}
	return o
}

// StoredForm returns o as a swarm of a level stores it.
func StoredForm(o Object, level Format) Object {
	if level < fieldsFormat {
		return OlderForm(o)
	}
	return o
}
