// Package balance has what the store says about rebalancing: the label that asks for it, and the
// mark of a task that was made to move a slot to another node.
package balance

import (
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/errkind"
	"skep/store/object"
)

// Label is "true" on a service that is kept balanced, and "false" on one that is never rebalanced.
const Label = "skep.rebalance"

// Check refuses a wrong or misplaced label.
func Check(spec *swarm.ServiceSpec) error {
	var inContainer bool
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		_, inContainer = c.Labels[Label]
	}
	var why string
	switch value, set := spec.Labels[Label]; {
	case inContainer:
		why = "it belongs to the service, not to its containers: use deploy.labels or --label"
	case set && value != "true" && value != "false":
		why = fmt.Sprintf("want true or false, not %q", value)
	case value == "true":
		why = Fixed(spec)
	}
	if why != "" {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "label %s: %s", Label, why)
	}
	return nil
}

// Fixed returns why the tasks of a service are never moved, or "".
func Fixed(spec *swarm.ServiceSpec) string {
	if object.IsJob(spec.Mode) || object.IsGlobal(spec.Mode) {
		return "only replicated services are rebalanced"
	}
	if spec.Labels[Label] == "false" {
		return "the service has the label " + Label + "=false"
	}
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		for _, m := range c.Mounts {
			if m.Type == "volume" || m.Type == "cluster" || (m.Type == "bind" || m.Type == "") && !m.ReadOnly {
				return "the tasks are not moved, because they would leave the data in " + m.Target + " behind"
			}
		}
	}
	return ""
}

// mark is a value of [object.Task.NotBefore] that no restart delay has. It is long past, so a
// version without rebalancing reads it as no delay, and a move needs no format level.
const mark = 1

// Mark marks a new task as one that is to take over from the running task of its slot.
func Mark(t *object.Task) { t.NotBefore = mark }

// Marked reports whether a task was made by a move.
func Marked(t *object.Task) bool { return t.NotBefore == mark }
