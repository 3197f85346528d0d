package migration

import (
	"strings"

	"skep/store/labelspec"
	"skep/store/object"
)

// These fields hold information that swarms below [object.BaseFormat] stored in another form:
//
//	field                       older form
//	Task.Rebalanced             Task.NotBefore is 1
//	Node.Homes                  node labels, skep.home.SERVICE.SLOT
//	Task.Reason, Task.Serving   the texts in Task.Status

// rebalancedNotBefore is the value of Task.NotBefore that stands for Task.Rebalanced in the older form. No real restart
// delay ends at that time.
const rebalancedNotBefore = 1

// Upgrade converts a decoded object of any level to today's form, in place. The object must not be shared yet.
func Upgrade(o object.Object) {
	Raise(o)
	switch o := o.(type) {
	case *object.Task:
		upgradeTask(o)
	case *object.Node:
		upgradeHomes(o)
	}
}

func upgradeTask(t *object.Task) {
	if t.NotBefore == rebalancedNotBefore {
		t.NotBefore = 0
		t.Rebalanced = true
	}
	if t.Reason == object.ReasonNone && t.Serving == object.ServesAsAsked {
		t.SetReport(t.Report())
	}
}

// upgradeHomes relies on users still seeing and writing homes as those labels.
func upgradeHomes(n *object.Node) {
	for key := range n.Spec.Labels {
		if strings.HasPrefix(key, labelspec.HomePrefix) {
			n.SetSpec(n.Shown().Spec)
			return
		}
	}
}
