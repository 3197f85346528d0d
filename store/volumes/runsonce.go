package volumes

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// RunsOnce reports whether the tasks of a service are not started again once they have ended, also after the loss of
// their node. They do not have to start on the next home of their volumes.
func RunsOnce(spec *swarm.ServiceSpec) bool {
	return object.IsJob(spec.Mode) || restartsOn(spec, swarm.RestartPolicyConditionNone)
}

// MayComplete reports whether a task of a service that exits with 0 is not replaced.
func MayComplete(spec *swarm.ServiceSpec) bool {
	return RunsOnce(spec) || restartsOn(spec, swarm.RestartPolicyConditionOnFailure)
}

func restartsOn(spec *swarm.ServiceSpec, condition swarm.RestartPolicyCondition) bool {
	policy := spec.TaskTemplate.RestartPolicy
	return policy != nil && policy.Condition == condition
}
