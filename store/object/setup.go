package object

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// SameSetup reports whether labels give the tasks of two revisions the same. Addresses in the routing
// mesh do not count, because they change without the tasks.
func (r *Revision) SameSetup(o *Revision) bool {
	sameGrants := r.Options == o.Options && r.Devices == o.Devices && r.Hooks == o.Hooks
	sameHostPorts := slices.Equal(r.hostBindings(), o.hostBindings()) && slices.Equal(r.Private, o.Private)
	return sameGrants && sameHostPorts && slices.Equal(r.Routed, o.Routed)
}

func (r *Revision) hostBindings() (host []labelspec.Binding) {
	for _, b := range r.Bound {
		if slices.ContainsFunc(PortsOf(r.Endpoint), func(p swarm.PortConfig) bool { return !InMesh(p) && b.Of(p) }) {
			host = append(host, b)
		}
	}
	return host
}

// PortsOf returns the ports of an endpoint, which may be nil.
func PortsOf(e *swarm.EndpointSpec) []swarm.PortConfig {
	if e == nil {
		return nil
	}
	return e.Ports
}

// OptionLabels returns the labels of a spec's container that stand for options of docker run.
func OptionLabels(spec *swarm.ServiceSpec) map[string]string {
	if spec == nil || spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	return labelspec.Options(spec.TaskTemplate.ContainerSpec.Labels)
}
