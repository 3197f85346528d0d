package object

// Old and new managers must work together during an upgrade, so a swarm stores no field above its format level. The
// fields below hold information that earlier versions stored in another form:
//
//	field                       from level   older form
//	Task.Rebalanced             4            Task.NotBefore is 1
//	Node.Homes                  4            node labels, skep.home.SERVICE.SLOT (home.go)
//	Task.Reason, Task.Serving   5            the texts in Task.Status (sentences.go)
//
// The store calls [Migrate] on each object that it decodes, so all other code sees only the fields. Below a field's
// level it encodes the older form ([StoredForm]), so a released version can still be a manager of the swarm, or open its
// state after a downgrade.

// The levels from which the fields themselves are stored.
const (
	fieldsFormat  Format = 4
	reasonsFormat Format = 5
)

// rebalancedNotBefore is the value of Task.NotBefore that stands for Task.Rebalanced in the older form. No real restart
// delay ends at that time. It is long past, so a version without rebalancing reads it as no delay.
const rebalancedNotBefore = 1

// Migrate converts a decoded object from the older form, in place. The object must not be shared yet.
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

// OlderForm is the inverse of [Migrate]. It returns a shallow copy, or o itself if none of the fields is set.
func OlderForm(o Object) Object {
	o = withoutReasons(o)
	switch o := o.(type) {
	case *Task:
		if o.Rebalanced {
			older := *o
			older.Rebalanced = false
			older.NotBefore = rebalancedNotBefore // a rebalanced task has no restart delay to overwrite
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

// withoutReasons returns a task without Reason and Serving, which [Migrate] derives from its status again. It returns
// any other object as it is.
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
