package object

// These fields hold information that swarms below [BaseFormat] stored in another form:
//
//	field                       older form
//	Task.Rebalanced             Task.NotBefore is 1
//	Node.Homes                  node labels, skep.home.SERVICE.SLOT (home.go)
//	Task.Reason, Task.Serving   the texts in Task.Status (sentences.go)
//
// The store calls [Migrate] on each object that it decodes, so all other code sees only the fields.

// rebalancedNotBefore is the value of Task.NotBefore that stands for Task.Rebalanced in the older form. No real restart
// delay ends at that time.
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

func (t *Task) hasReasons() bool { return t.Reason != ReasonNone || t.Serving != ServesAsAsked }
