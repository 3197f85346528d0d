package swarmstate

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// ShownSpec returns a spec as Docker's API would return it. Docker stores enumerations as numbers, so a field that
// the client left empty comes back with the name of the value 0, such as "stop-first". Clients rely on that. Skep
// stores specs as they were sent, so it fills in those names here, in the sections that the spec has. The argument is
// not modified.
func ShownSpec(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	spec.UpdateConfig = shownUpdate(spec.UpdateConfig, object.FailureAction(&spec)) // clients send back what they are shown
	spec.RollbackConfig = shownUpdate(spec.RollbackConfig, swarm.UpdateFailureActionPause)
	if r := spec.TaskTemplate.RestartPolicy; r != nil {
		r = new(*r)
		r.Condition = cmp.Or(r.Condition, swarm.RestartPolicyConditionAny)
		r.MaxAttempts = cmp.Or(r.MaxAttempts, new(uint64))
		spec.TaskTemplate.RestartPolicy = r
	}
	if e := spec.EndpointSpec; e != nil {
		e = &swarm.EndpointSpec{Mode: cmp.Or(e.Mode, swarm.ResolutionModeVIP), Ports: slices.Clone(e.Ports)}
		for i := range e.Ports {
			p := &e.Ports[i]
			p.Protocol = cmp.Or(p.Protocol, network.TCP)
			p.PublishMode = cmp.Or(p.PublishMode, swarm.PortConfigPublishModeIngress)
		}
		spec.EndpointSpec = e
	}
	return spec
}

func shownUpdate(u *swarm.UpdateConfig, defaultAction swarm.FailureAction) *swarm.UpdateConfig {
	if u != nil {
		u = new(*u)
		u.Order = cmp.Or(u.Order, swarm.UpdateOrderStopFirst)
		u.FailureAction = cmp.Or(u.FailureAction, defaultAction)
	}
	return u
}
