package hostos

import (
	"maps"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
)

// elsewhere reports whether another node could take a node's tasks.
func elsewhere(s *store.Snapshot, node string) bool {
	for n := range s.Nodes.All() {
		if n.ID != node && n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive {
			return true
		}
	}
	return false
}

// outOfService begins maintenance. If no other node
// can take the tasks, the node is not drained: the tasks would only be down for longer.
func outOfService(spec swarm.NodeSpec, elsewhere bool) (swarm.NodeSpec, bool) {
	if !elsewhere || spec.Availability == swarm.NodeAvailabilityDrain {
		return spec, false
	}
	return inMaintenance(spec)
}

// inMaintenance drains a node and records its availability in a label.
func inMaintenance(spec swarm.NodeSpec) (swarm.NodeSpec, bool) {
	if _, noted := spec.Labels[labelspec.Maintenance]; noted {
		return spec, false
	}
	spec.Labels = maps.Clone(spec.Labels)
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	spec.Labels[labelspec.Maintenance] = string(spec.Availability)
	spec.Availability = swarm.NodeAvailabilityDrain
	return spec, true
}

// backInService restores a node's recorded availability, unless a user has changed it
// since.
func backInService(spec swarm.NodeSpec) (swarm.NodeSpec, bool) {
	was, noted := spec.Labels[labelspec.Maintenance]
	if !noted {
		return spec, false
	}
	spec.Labels = maps.Clone(spec.Labels)
	delete(spec.Labels, labelspec.Maintenance)
	if spec.Availability == swarm.NodeAvailabilityDrain {
		spec.Availability = swarm.NodeAvailability(was)
	}
	return spec, true
}
