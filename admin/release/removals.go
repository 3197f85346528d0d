package release

// This file decides when a release removes a service that is no longer in the file. That service may be the
// application under its former name, and a failed migration must leave it running. It is therefore removed last,
// unless another step needs something that it holds, such as a port. Then it is removed just before that step.

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/httpspec"
	"skep/store/labelspec"
	"skep/store/object"
)

// addRemoval puts the removal of a service before the first step that needs it, or else at the end.
func (p *planner) addRemoval(name string) {
	steps := p.Release.Steps
	i := slices.IndexFunc(steps, func(s object.ReleaseStep) bool { return p.now.needsRemoval(&s, name) })
	if i < 0 {
		i = len(steps)
	}
	p.Release.Steps = slices.Insert(steps, i, object.ReleaseStep{Name: name, Action: object.StepRemove})
}

// needsRemoval reports whether a step can work only after the service called other is removed, because the step's
// spec asks for a resource that other holds. Resources that the two services share already do not count.
func (s State) needsRemoval(step *object.ReleaseStep, other string) bool {
	removed := s.Service(other)
	if removed == nil || step.Spec == nil {
		return false
	}
	var sharedAlready []string
	if live := s.Service(step.Name); live != nil {
		sharedAlready = conflictingResources(&live.Spec, removed)
	}
	return slices.ContainsFunc(conflictingResources(step.Spec, removed), func(resource string) bool { return !slices.Contains(sharedAlready, resource) })
}

// conflictingResources returns the resources that spec asks for and holder has, and that two services may be unable to
// have at once: ports, addresses, HTTP routes, writable data and reserved capacity. The names serve only for
// comparison.
func conflictingResources(spec *swarm.ServiceSpec, holder *swarm.Service) (names []string) {
	held := exclusiveResources(&holder.Spec, holder.Endpoint.Ports)
	names = slices.DeleteFunc(exclusiveResources(spec, nil), func(resource string) bool { return !slices.Contains(held, resource) })
	routes, _ := httpspec.Parse(spec.Labels) // the swarm refuses wrong labels
	theirs, _ := httpspec.Parse(holder.Spec.Labels)
	for _, own := range routes { // Beside returns an error if two routes cannot both be served
		if slices.ContainsFunc(theirs, func(other httpspec.Route) bool { return own.Beside(&other, "") != nil }) {
			names = append(names, "route "+own.Name)
		}
	}
	for _, own := range mountsOf(spec) {
		isHoldersAnonymous := own.Source == object.AnonymousName(holder.Spec.Name, own.Target) // its spec does not name that volume
		if isHoldersAnonymous || slices.ContainsFunc(mountsOf(&holder.Spec), func(other mount.Mount) bool { return shareWrites(own, other) }) {
			names = append(names, "mount "+own.Source)
		}
	}
	if reserves(spec) && reserves(&holder.Spec) {
		// The name has a digest of the demand, so that a change of scale, size or placement counts as a new conflict.
		t := &spec.TaskTemplate
		demand := swarm.ServiceSpec{Mode: spec.Mode, TaskTemplate: swarm.TaskSpec{Resources: t.Resources, Placement: t.Placement}}
		names = append(names, "room "+digest(demand))
	}
	return names
}

// exclusiveResources names the ports and addresses that a service holds. assigned are the ports that the swarm has
// chosen for it.
func exclusiveResources(spec *swarm.ServiceSpec, assigned []swarm.PortConfig) (names []string) {
	for _, p := range slices.Concat(object.PortsOf(spec.EndpointSpec), assigned) {
		if p.PublishedPort != 0 {
			names = append(names, fmt.Sprintf("port %d/%s", p.PublishedPort, cmp.Or(p.Protocol, network.TCP)))
		}
	}
	for _, n := range spec.TaskTemplate.Networks {
		if n.Target == network.NetworkHost { // no spec says which ports the program opens there
			names = append(names, "the ports of the host")
		}
		for _, option := range []string{labelspec.FixedIPv4, labelspec.FixedIPv6} {
			if address := n.DriverOpts[option]; address != "" {
				names = append(names, "address "+address)
			}
		}
	}
	return names
}

func reserves(spec *swarm.ServiceSpec) bool {
	r := cmp.Or(spec.TaskTemplate.Resources, &swarm.ResourceRequirements{}).Reservations
	return r != nil && (r.NanoCPUs > 0 || r.MemoryBytes > 0 || len(r.GenericResources) > 0)
}

// shareWrites reports whether two mounts have the same data, and at least one of them writes to it.
func shareWrites(a, b mount.Mount) bool {
	isSame := a.Type == b.Type && path.Clean(a.Source) == path.Clean(b.Source)
	eitherWrites := holdsData(a) || holdsData(b)
	return isSame && object.PlaceOf(a) != object.Place{} && eitherWrites
}

// blockerOfRemoval returns the service that a removal has to wait for, or "". statuses and due cover the earlier
// steps.
//
// If a step needs the removal, the removal waits only for that step's dependencies. It must not wait for other
// services, because they may fail until the new service runs. Any other removal waits until the whole release runs.
func (s State) blockerOfRemoval(r *object.Release, removal *object.ReleaseStep, statuses map[string]serviceStatus, due []*object.ReleaseStep) string {
	for i := range r.Steps {
		if next := &r.Steps[i]; next.Unsent() && s.needsRemoval(next, removal.Name) {
			return unreadyDependency(r, next.Spec, !r.AtOnce, statuses, due)
		}
	}
	if r.AtOnce && !r.IsRollback() { // a rollback that fails must not leave less running
		return ""
	}
	for _, step := range decidingSteps(r) {
		if statuses[step.Name].condition != settled {
			return step.Name
		}
	}
	return ""
}
