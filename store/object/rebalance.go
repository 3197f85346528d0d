package object

import (
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/errkind"
)

// RebalanceLabel is "true" on a service that is kept balanced, and "false" on one that is never rebalanced.
const RebalanceLabel = "skep.rebalance"

// CheckRebalance refuses a wrong or misplaced label.
func CheckRebalance(spec *swarm.ServiceSpec) error {
	var inContainer bool
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		_, inContainer = c.Labels[RebalanceLabel]
	}
	var why string
	switch value, set := spec.Labels[RebalanceLabel]; {
	case inContainer:
		why = "it belongs to the service, not to its containers: use deploy.labels or --label"
	case set && value != "true" && value != "false":
		why = fmt.Sprintf("want true or false, not %q", value)
	case value == "true":
		why = IsFixedInPlace(spec)
	}
	if why != "" {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "label %s: %s", RebalanceLabel, why)
	}
	return nil
}

// IsFixedInPlace returns why the tasks of a service are never moved, or "".
func IsFixedInPlace(spec *swarm.ServiceSpec) string {
	if IsJob(spec.Mode) || IsGlobal(spec.Mode) {
		return "only replicated services are rebalanced"
	}
	if spec.Labels[RebalanceLabel] == "false" {
		return "the service has the label " + RebalanceLabel + "=false"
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

// mark is a value of [Task.NotBefore] that no restart delay has. It is long past, so a
// version without rebalancing reads it as no delay, and a move needs no format level.
const mark = 1

// MarkRebalanced marks a new task as one that is to take over from the running task of its slot.
func MarkRebalanced(t *Task) { t.NotBefore = mark }

// IsRebalanced reports whether a task was made by a move.
func IsRebalanced(t *Task) bool { return t.NotBefore == mark }
