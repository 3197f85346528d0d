package object

// Some facts have a field since a format level, and had another form before:
//
//	Task.Rebalanced             4   Task.NotBefore is 1
//	Node.Homes                  4   node labels, skep.home.SERVICE.SLOT
//	Task.Reason, Task.Serving   5   the sentences of Task.Status (sentences.go)
//
// The labels are still how the API shows a home (home.go). The store calls [Migrate] on each object that
// it decodes, so all other code sees the fields at every level. Below those levels it encodes the older form,
// so a released version can still be a manager of the swarm, or open its state after a downgrade.

// The levels from which the fields themselves are stored.
const (
	fieldsFormat  Format = 4
	reasonsFormat Format = 5
)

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
		if !o.hasReasons() {
			o.SetStatus(o.Status)
		}
	case *Node:
		o.takeHomesFromLabels()
	}
}

// OlderForm is the inverse of [Migrate]. It returns a shallow copy, or o if that has none of the facts.
func OlderForm(o Object) Object {
	o = withoutReasons(o)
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
	switch {
	case level < fieldsFormat:
		return OlderForm(o)
	case level < reasonsFormat:
		return withoutReasons(o)
	default:
		return o
	}
}

func (t *Task) hasReasons() bool { return t.Reason != ReasonNone || t.Serving != ServesAsAsked }

func withoutReasons(o Object) Object {
	t, isTask := o.(*Task)
	if !isTask || !t.hasReasons() {
		return o
	}
	older := *t
	older.Reason = ReasonNone
	older.Serving = ServesAsAsked
	return &older
}
