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
// is down during each deploy. This file gives sites safer defaults, where that can do no harm. They are also faster:
// each old task stops while the next new one starts.

// withSafeUpdates returns a wanted spec with the settings for its updates.
func (p *planner) withSafeUpdates(spec swarm.ServiceSpec) swarm.ServiceSpec {
	live := p.now.Service(spec.Name)
	exposed := spec.Labels[labelspec.Expose]
	if live == nil || exposed == "" || live.Spec.Labels[labelspec.Expose] != "" {
		return p.withUpdateDefaults(spec)
	}
	// Earlier versions have not set this label. It matters only to new tasks, so it is no reason to change a service.
	delete(spec.Labels, labelspec.Expose)
	spec = p.withUpdateDefaults(spec)
	if !same(live.Spec, spec) {
		spec.Labels[labelspec.Expose] = exposed
	}
	return spec
}

// withUpdateDefaults returns a wanted spec with its defaults. They are decided when the service first is a site, and
// stay when its port is no longer published: other services then are its clients.
func (p *planner) withUpdateDefaults(spec swarm.ServiceSpec) swarm.ServiceSpec {
	defaults, isDecided := p.now.updateDefaults(p.last, spec.Name)
	if !takesDefaults(&spec) || !isSite(&spec) && !p.now.keepsDefaults(&spec) {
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
		p.Notes = append(p.Notes, spec.Name+has+" and writes to no mount, so an update "+and(news)+" (deploy.update_config changes that)")
	}
	return spec
}

// KeepSafeUpdates gives a spec that is sent through Docker's API the defaults that its stack has decided.
func KeepSafeUpdates(last *object.Release, now State, spec *swarm.ServiceSpec) {
	defaults, isDecided := now.updateDefaults(last, spec.Name)
	isServer := hasRoutes(spec) || hasReplicasBehindPort(spec) || now.keepsDefaults(spec)
	if isDecided && isServer && takesDefaults(spec) {
		now.applyDefaults(spec, defaults)
	}
}

// keepsDefaults reports whether a service that is no site any more has had its defaults until now. One that has lost
// them under an earlier version stays as it is.
func (s State) keepsDefaults(spec *swarm.ServiceSpec) bool {
	live := s.Service(spec.Name)
	if live == nil || live.Spec.UpdateConfig == nil {
		return false
	}
	_, isStored := s.Updates[spec.Name]
	return isStored || isSite(&live.Spec)
}

// updateDefaults returns the stored defaults of a service. A site that has stored none keeps the settings that it has.
func (s State) updateDefaults(last *object.Release, service string) (_ object.UpdateDefaults, isDecided bool) {
	if stored, ok := s.Updates[service]; ok {
		return stored, true
	}
	live := s.Service(service)
	if live == nil || !isSite(&live.Spec) {
		return object.UpdateDefaults{}, false
	}
	if released := specIn(last, service); released != nil && live.Spec.UpdateConfig == nil {
		return settingsOf(released), true // another client has dropped them under an older manager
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

// applyDefaults fills in the settings that a spec leaves open, if two of its tasks can run side by side, and returns
// which those were.
func (s State) applyDefaults(spec *swarm.ServiceSpec, defaults object.UpdateDefaults) (applied object.UpdateDefaults) {
	if !canOverlap(spec) || !s.hasRoomForTwo(spec) {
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
		// A crash that fails the release must also undo the update. That alone is no reason to change a service.
		if live := s.Service(spec.Name); live == nil || !same(live.Spec, *spec) {
			update.Monitor = cmp.Or(update.Monitor, stableTime)
		}
	}
	return applied
}

// isSite reports whether a service gets defaults. A port alone does not show that a program can run twice, but
// several replicas do. In a Swarm stack file they are updated as by Docker.
func isSite(spec *swarm.ServiceSpec) bool {
	inProject := spec.Labels[labelspec.Compose] != ""
	return hasRoutes(spec) || inProject && hasReplicasBehindPort(spec)
}

// takesDefaults reports whether a site's defaults apply to a spec. Without a route, an update_config has Docker's
// meaning also in the settings that it leaves open.
func takesDefaults(spec *swarm.ServiceSpec) bool {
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

// hasRoomForTwo reports whether some node is large enough for the reservations of two tasks.
func (s State) hasRoomForTwo(spec *swarm.ServiceSpec) bool {
	reserved := normal(*spec).TaskTemplate.Resources.Reservations
	return reserved == nil || slices.ContainsFunc(s.Nodes, func(n swarm.Node) bool {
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
