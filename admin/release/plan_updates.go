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

// By Docker's defaults an update stops a task before it starts the next one, and pauses if that fails, so a web site is
// down during each deploy. This file gives web services (see [isWebService]) safer defaults, start-first and automatic
// rollback, where that can do no harm. They are also faster: each old task stops while the next new one starts.

// withSafeUpdates returns a wanted spec with the settings for its updates.
func (p *planner) withSafeUpdates(spec swarm.ServiceSpec) swarm.ServiceSpec {
	live := p.now.Service(spec.Name)
	exposed := spec.Labels[labelspec.Expose]
	if live == nil || exposed == "" || live.Spec.Labels[labelspec.Expose] != "" {
		return p.withUpdateDefaults(spec)
	}
	// A stored service may not have this label. It matters only to new tasks, so it is added only if the service
	// changes anyway.
	delete(spec.Labels, labelspec.Expose)
	spec = p.withUpdateDefaults(spec)
	if !sameSpec(live.Spec, spec) {
		spec.Labels[labelspec.Expose] = exposed
	}
	return spec
}

// withUpdateDefaults returns a wanted spec with its update defaults. They are decided when the service first becomes a
// web service, and are kept if its port is later unpublished, because other services are then its clients.
func (p *planner) withUpdateDefaults(spec swarm.ServiceSpec) swarm.ServiceSpec {
	defaults, isDecided := p.now.updateDefaults(p.last, spec.Name)
	getsDefaults := acceptsDefaults(&spec) && (isWebService(&spec) || p.now.keepsDefaults(&spec))
	if !getsDefaults {
		return spec
	}
	if !isDecided {
		defaults = object.UpdateDefaults{StartFirst: true, RollBack: true}
	}
	p.Updates[spec.Name] = defaults
	var before object.UpdateDefaults
	if live := p.now.Service(spec.Name); live != nil {
		before = settingsOf(&live.Spec)
	}
	applied := p.now.applyDefaults(&spec, defaults)
	var news []string
	if applied.StartFirst && !before.StartFirst {
		news = append(news, "starts each new task before it stops the old one")
	}
	if applied.RollBack && !before.RollBack {
		news = append(news, "rolls back if it fails")
	}
	if len(news) > 0 {
		has := " has several replicas behind a port"
		if hasRoutes(&spec) {
			has = " has a route"
		}
		p.Notes = append(p.Notes, spec.Name+has+" and writes to no mount, so an update "+joinWithAnd(news)+" (deploy.update_config changes that)")
	}
	return spec
}

// KeepSafeUpdates adds the stack's update defaults to a spec that is sent through Docker's API, so that a "docker stack
// deploy" does not remove them.
func KeepSafeUpdates(last *object.Release, now State, spec *swarm.ServiceSpec) {
	defaults, isDecided := now.updateDefaults(last, spec.Name)
	isServer := hasRoutes(spec) || hasReplicasBehindPort(spec) || now.keepsDefaults(spec)
	if isDecided && isServer && acceptsDefaults(spec) {
		now.applyDefaults(spec, defaults)
	}
}

// keepsDefaults reports whether a service has had the defaults until now, and so keeps them even if it is no longer a
// web service. A service that has already lost them does not get them back.
func (s State) keepsDefaults(spec *swarm.ServiceSpec) bool {
	live := s.Service(spec.Name)
	if live == nil || live.Spec.UpdateConfig == nil {
		return false
	}
	_, isStored := s.Updates[spec.Name]
	return isStored || isWebService(&live.Spec)
}

// updateDefaults returns the stored defaults of a service. If none are stored for an existing web service, its current
// settings count as its defaults.
func (s State) updateDefaults(last *object.Release, service string) (_ object.UpdateDefaults, isDecided bool) {
	if stored, ok := s.Updates[service]; ok {
		return stored, true
	}
	live := s.Service(service)
	if live == nil || !isWebService(&live.Spec) {
		return object.UpdateDefaults{}, false
	}
	if released := specIn(last, service); released != nil && live.Spec.UpdateConfig == nil {
		return settingsOf(released), true // another client has dropped them, and no release records that
	}
	return settingsOf(&live.Spec), true
}

// keptUpdateDefaults returns the stored defaults of the services that still exist.
func (s State) keptUpdateDefaults() map[string]object.UpdateDefaults {
	kept := map[string]object.UpdateDefaults{}
	for service, defaults := range s.Updates {
		if s.Service(service) != nil {
			kept[service] = defaults
		}
	}
	return kept
}

func settingsOf(spec *swarm.ServiceSpec) object.UpdateDefaults {
	u := cmp.Or(spec.UpdateConfig, &swarm.UpdateConfig{})
	return object.UpdateDefaults{StartFirst: u.Order == swarm.UpdateOrderStartFirst, RollBack: u.FailureAction == swarm.UpdateFailureActionRollback}
}

// applyDefaults fills in the update settings that a spec does not set, if two of its tasks can run side by side. It
// returns which defaults it applied.
func (s State) applyDefaults(spec *swarm.ServiceSpec, defaults object.UpdateDefaults) (applied object.UpdateDefaults) {
	if !canOverlap(spec) || !s.fitsTwoTasks(spec) {
		return applied
	}
	update := cmp.Or(spec.UpdateConfig, &swarm.UpdateConfig{Parallelism: 1})
	applied.StartFirst = defaults.StartFirst && update.Order == ""
	applied.RollBack = defaults.RollBack && update.FailureAction == ""
	if applied.StartFirst {
		update.Order = swarm.UpdateOrderStartFirst
		spec.UpdateConfig = update
		spec.RollbackConfig = cmp.Or(spec.RollbackConfig, &swarm.UpdateConfig{Parallelism: 1})
		spec.RollbackConfig.Order = cmp.Or(spec.RollbackConfig.Order, update.Order)
	}
	if applied.RollBack {
		update.FailureAction = swarm.UpdateFailureActionRollback
		spec.UpdateConfig = update
		// The swarm must monitor the update for as long as the release does, so that a crash that fails the release
		// also rolls the update back. This setting alone is no reason to update a service, so it is added only if the
		// spec changes anyway.
		if live := s.Service(spec.Name); live == nil || !sameSpec(live.Spec, *spec) {
			update.Monitor = cmp.Or(update.Monitor, stableTime)
		}
	}
	return applied
}

// isWebService reports whether a service gets the update defaults: it has an HTTP route, or several replicas behind a
// published port. A port alone does not show that two instances can run at once, but several replicas do. In a Swarm
// stack file only a route counts, so that other services are updated as in Docker.
func isWebService(spec *swarm.ServiceSpec) bool {
	inProject := spec.Labels[labelspec.Compose] != ""
	return hasRoutes(spec) || inProject && hasReplicasBehindPort(spec)
}

// acceptsDefaults reports whether a web service's defaults apply to a spec. If a service without a route has an
// update_config, the settings that it omits keep Docker's defaults.
func acceptsDefaults(spec *swarm.ServiceSpec) bool {
	return hasRoutes(spec) || hasReplicas(spec) && spec.UpdateConfig == nil
}

func hasReplicas(spec *swarm.ServiceSpec) bool {
	r := spec.Mode.Replicated
	return r != nil && r.Replicas != nil && *r.Replicas > 1
}

func hasReplicasBehindPort(spec *swarm.ServiceSpec) bool {
	return hasReplicas(spec) && slices.ContainsFunc(object.PortsOf(spec.EndpointSpec), object.InMesh)
}

func hasRoutes(spec *swarm.ServiceSpec) bool {
	routes, _ := httpspec.Parse(spec.Labels) // the swarm refuses wrong labels
	return len(routes) > 0
}

// fitsTwoTasks reports whether some node is large enough for the reservations of two tasks.
func (s State) fitsTwoTasks(spec *swarm.ServiceSpec) bool {
	reserved := normalized(*spec).TaskTemplate.Resources.Reservations
	return reserved == nil || slices.ContainsFunc(s.Nodes, func(n swarm.Node) bool {
		capacity := n.Description.Resources
		return reserved.NanoCPUs <= capacity.NanoCPUs/2 && reserved.MemoryBytes <= capacity.MemoryBytes/2
	})
}

// canOverlap reports whether the old and the new task of a slot can run at the same time. They cannot if a task has
// something that only one may have: writable data, a host port, a fixed address, one of a limited number of places on
// its node, or a device.
func canOverlap(spec *swarm.ServiceSpec) bool {
	t := &spec.TaskTemplate
	if object.IsJob(spec.Mode) || t.ContainerSpec == nil {
		return false
	}
	writes := slices.ContainsFunc(t.ContainerSpec.Mounts, holdsData)
	holdsPort := slices.ContainsFunc(object.PortsOf(spec.EndpointSpec), func(p swarm.PortConfig) bool { return !object.InMesh(p) })
	holdsAddress := slices.ContainsFunc(t.Networks, func(n swarm.NetworkAttachmentConfig) bool {
		return n.DriverOpts[labelspec.FixedIPv4] != "" || n.DriverOpts[labelspec.FixedIPv6] != ""
	})
	isLimitedPerNode := t.Placement != nil && t.Placement.MaxReplicas > 0
	holdsPlace := isLimitedPerNode || len(object.GenericResources(t)) > 0
	holdsDevice := len(object.SharedDevices(t)) > 0 // a GPU seldom has enough memory for two tasks
	return !writes && !holdsPort && !holdsAddress && !holdsPlace && !holdsDevice
}

// holdsData reports whether a mount is writable and is not a tmpfs.
func holdsData(m mount.Mount) bool { return !m.ReadOnly && object.CanHoldData(m) }
