package release

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/httpspec"
	"skep/store/labelspec"
	"skep/store/object"
)

// By Docker's defaults an update stops a task before it starts the next one, and pauses if that fails, so a web site
// is down during each deploy. This file gives services with HTTP routes safer defaults, where that can do no harm.

// withSafeUpdates gives a service with HTTP routes two defaults, if two of its tasks can run side by side:
// updates start the new task first, and roll back on failure. Settings in the file take precedence. An
// existing service gets each default only if it already runs with that setting.
func (p *planner) withSafeUpdates(spec swarm.ServiceSpec) swarm.ServiceSpec {
	routes, _ := httpspec.Parse(spec.Labels) // the swarm refuses wrong labels
	update := cmp.Or(spec.UpdateConfig, &swarm.UpdateConfig{Parallelism: 1})
	if len(routes) == 0 || !canOverlap(&spec) || !p.hasRoomForTwo(&spec) {
		return spec
	}
	live := p.now.Service(spec.Name)
	defaults := swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst, FailureAction: swarm.UpdateFailureActionRollback}
	if live != nil {
		// An existing service keeps these defaults if it has them, but a deploy does not introduce them.
		defaults = *normal(live.Spec).UpdateConfig
	}
	var chosen []string
	if update.Order == "" && defaults.Order == swarm.UpdateOrderStartFirst {
		update.Order = defaults.Order
		spec.UpdateConfig = update
		spec.RollbackConfig = cmp.Or(spec.RollbackConfig, &swarm.UpdateConfig{Parallelism: 1})
		spec.RollbackConfig.Order = cmp.Or(spec.RollbackConfig.Order, defaults.Order)
		chosen = append(chosen, "starts each new task before it stops the old one")
	}
	if update.FailureAction == "" && defaults.FailureAction == swarm.UpdateFailureActionRollback {
		update.FailureAction = defaults.FailureAction
		spec.UpdateConfig = update
		chosen = append(chosen, "goes back if it fails")
	}
	if len(chosen) > 0 {
		p.Notes = append(p.Notes, spec.Name+" has a route and writes to no mount, so an update "+and(chosen)+" (deploy.update_config changes that)")
	}
	return spec
}

// hasRoomForTwo reports whether some node is large enough for the reservations of two tasks.
func (p *planner) hasRoomForTwo(spec *swarm.ServiceSpec) bool {
	reserved := normal(*spec).TaskTemplate.Resources.Reservations
	return reserved == nil || slices.ContainsFunc(p.now.Nodes, func(n swarm.Node) bool {
		capacity := n.Description.Resources
		return reserved.NanoCPUs <= capacity.NanoCPUs/2 && reserved.MemoryBytes <= capacity.MemoryBytes/2
	})
}

// canOverlap reports whether the old and the new task of a slot can run at the same time. They cannot if a task has
// something that only one may have: writable data, a port of the host, a fixed address, a limited place on its node,
// or a device.
func canOverlap(spec *swarm.ServiceSpec) bool {
	t := &spec.TaskTemplate
	if object.IsJob(spec.Mode) || t.ContainerSpec == nil {
		return false
	}
	writes := slices.ContainsFunc(t.ContainerSpec.Mounts, holdsData)
	holdsPort := slices.ContainsFunc(object.PortsOf(spec.EndpointSpec), func(p swarm.PortConfig) bool { return !object.InMesh(p) })
	holdsAddress := slices.ContainsFunc(t.Networks, func(n swarm.NetworkAttachmentConfig) bool {
		return n.DriverOpts[labelspec.FixedIPv4]+n.DriverOpts[labelspec.FixedIPv6] != ""
	})
	holdsPlace := t.Placement != nil && t.Placement.MaxReplicas > 0 || len(object.GenericResources(t)) > 0
	holdsDevice := len(object.SharedDevices(t)) > 0 // a GPU's memory seldom has room for two
	return !writes && !holdsPort && !holdsAddress && !holdsPlace && !holdsDevice
}

// holdsData reports whether a mount is writable and is not a tmpfs.
func holdsData(m mount.Mount) bool { return !m.ReadOnly && m.Type != mount.TypeTmpfs }
