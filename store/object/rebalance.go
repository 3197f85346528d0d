package object

import (
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/errkind"
	"skep/store/labelspec"
)

// Rebalancing moves running tasks so that a service is spread evenly over the nodes again, for example after a node has
// returned. This file decides which services can be rebalanced.

// CheckRebalance validates the label [labelspec.Rebalance] of a service. It refuses "true" for a service whose tasks
// cannot be moved.
func CheckRebalance(spec *swarm.ServiceSpec) error {
	var inContainer bool
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		_, inContainer = c.Labels[labelspec.Rebalance]
	}
	var why string
	switch value, set := spec.Labels[labelspec.Rebalance]; {
	case inContainer:
		why = "it belongs to the service, not to its containers: use deploy.labels or --label"
	case set && value != "true" && value != "false":
		why = fmt.Sprintf("want true or false, not %q", value)
	case value == "true":
		why = IsFixedInPlace(spec)
	}
	if why != "" {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "label %s: %s", labelspec.Rebalance, why)
	}
	return nil
}

// IsFixedInPlace returns the reason why rebalancing never moves the tasks of a service, or "" if it may move them.
func IsFixedInPlace(spec *swarm.ServiceSpec) string {
	if IsJob(spec.Mode) || IsGlobal(spec.Mode) {
		return "only replicated services are rebalanced"
	}
	if spec.Labels[labelspec.Rebalance] == "false" {
		return "the service has the label " + labelspec.Rebalance + "=false"
	}
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		for _, m := range c.Mounts {
			isVolume := m.Type == "volume" || m.Type == "cluster"
			isWritableBind := (m.Type == "bind" || m.Type == "") && !m.ReadOnly
			if isVolume || isWritableBind {
				return "the tasks are not moved, because they would leave the data in " + m.Target + " behind"
			}
		}
	}
	return ""
}
