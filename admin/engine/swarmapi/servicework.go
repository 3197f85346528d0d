package swarmapi

import (
	"maps"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/swarmstate"
	"skep/admin/rights"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/startorder"
)

// ChangesWork reports whether the tasks of a service run something else with spec. The labels are
// the only input of templates that an update can change. They do for a new service, whose old is nil.
func ChangesWork(s *store.Snapshot, old *object.Service, spec swarm.ServiceSpec) bool {
	if old == nil {
		return true
	}
	withOldPorts := swarm.ServiceSpec{TaskTemplate: spec.TaskTemplate, EndpointSpec: old.Spec.EndpointSpec}
	if swarmstate.ReplacesTasks(s, old, withOldPorts) {
		return true
	}
	if startorder.SetsCommand(old, &spec, swarmstate.ReplacesTasks(s, old, spec)) {
		return true
	}
	c := spec.TaskTemplate.ContainerSpec
	if c == nil || maps.Equal(userLabels(old.Spec), userLabels(spec)) {
		return false
	}
	return rights.ReadsLabels(c) || hasTemplatedFile(s, c)
}

// userLabels returns a service's labels without the one that only the API sets.
func userLabels(spec swarm.ServiceSpec) map[string]string {
	labels := maps.Clone(spec.Labels)
	delete(labels, labelspec.UnconfirmedImage)
	return labels
}

// hasTemplatedFile reports whether a secret or config of the container is a template.
func hasTemplatedFile(s *store.Snapshot, c *swarm.ContainerSpec) bool {
	templated := func(d *swarm.Driver) bool { return d != nil && d.Name != "" }
	return slices.ContainsFunc(c.Secrets, func(ref *swarm.SecretReference) bool {
		o, ok := s.Secrets.Get(ref.SecretID)
		return ok && templated(o.Spec.Templating)
	}) || slices.ContainsFunc(c.Configs, func(ref *swarm.ConfigReference) bool {
		o, ok := s.Configs.Get(ref.ConfigID)
		return ok && templated(o.Spec.Templating)
	})
}
