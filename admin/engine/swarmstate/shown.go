package swarmstate

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
)

// ShownSpec returns a spec as Docker reads it back. Docker stores each choice as a number, so in the
// sections that a spec has, a choice that was left out comes back as the word for 0. Clients count on
// that. The spec's own sections are not changed.
func ShownSpec(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	spec.UpdateConfig, spec.RollbackConfig = shownUpdate(spec.UpdateConfig), shownUpdate(spec.RollbackConfig)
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

func shownUpdate(u *swarm.UpdateConfig) *swarm.UpdateConfig {
	if u != nil {
		u = new(*u)
		u.Order = cmp.Or(u.Order, swarm.UpdateOrderStopFirst)
		u.FailureAction = cmp.Or(u.FailureAction, swarm.UpdateFailureActionPause)
	}
	return u
}
