package stackcopy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/swarmapi"
	"skep/admin/engine/swarmstate"
	"skep/store/cron"
	"skep/store/httpspec"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// A Compose file names some things without the stack's name, so two stacks would share them. A copy does without the
// source's ports, host names and networks. It cannot do without data, so that is refused.

func (d *deploy) note(format string, args ...any) {
	d.notes = append(d.notes, fmt.Sprintf(format, args...))
}

// checkShared refuses a copy that would write to something of its source.
func (d *deploy) checkShared() error {
	const rename = "remove its 'name' or 'external' from the Compose file, or set the name with a variable"
	theirVolumes := volumes.ClaimsOf(d.state, d.theirs)
	for _, spec := range d.wanted.Services {
		for name, claims := range volumes.ClaimsOf(d.state, []*object.Service{pipeline.Drafted(nil, spec)}) {
			v := volumes.Named(d.state, name)
			isTheirs := len(theirVolumes[name]) > 0 || v != nil && d.isOfSource(v.Labels)
			if isTheirs && slices.ContainsFunc(claims, func(c volumes.Claim) bool { return !c.Mount.ReadOnly }) {
				return refuse("service %s would write to volume %s of stack %s: %s", spec.Name, name, d.sources[0], rename)
			}
		}
		for _, theirs := range d.theirs {
			if path := sharedPath(&spec, &theirs.Spec); path != "" {
				return refuse("service %s would write to %s, which service %s mounts too: set the path with a variable, or mount it read-only", spec.Name, path, theirs.Spec.Name)
			}
			if isOn(&spec, network.NetworkHost) && isOn(&theirs.Spec, network.NetworkHost) {
				return refuse("service %s would share the network host, and so the ports, with service %s: take it off that network, or leave it out with a profile", spec.Name, theirs.Spec.Name)
			}
		}
	}
	for _, spec := range d.wanted.Secrets {
		if o, ok := swarmstate.ExactlyNamed(d.state.Secrets, spec.Name); ok && d.isOfSource(o.Spec.Labels) {
			return refuse("the copy would replace secret %s of stack %s: %s", spec.Name, d.sources[0], rename)
		}
	}
	for _, spec := range d.wanted.Configs {
		if o, ok := swarmstate.ExactlyNamed(d.state.Configs, spec.Name); ok && d.isOfSource(o.Spec.Labels) {
			return refuse("the copy would replace config %s of stack %s: %s", spec.Name, d.sources[0], rename)
		}
	}
	return nil
}

func (d *deploy) isOfSource(labels map[string]string) bool {
	return slices.Contains(d.sources, labels[api.StackLabel])
}

// sharedPath returns a path to which own can write, and whose files theirs has too, or "".
func sharedPath(own, theirs *swarm.ServiceSpec) string {
	for _, m := range object.MountsOf(&own.TaskTemplate) {
		for _, other := range object.MountsOf(&theirs.TaskTemplate) {
			a, b := pathOf(m), pathOf(other)
			overlaps := strings.HasPrefix(a+"/", b+"/") || strings.HasPrefix(b+"/", a+"/")
			if a != "" && b != "" && overlaps && !m.ReadOnly {
				return a
			}
		}
	}
	return ""
}

// pathOf returns the directory of a bind mount that may hold data, or the device of a volume such as an NFS share.
func pathOf(m mount.Mount) string {
	if object.HasDriverOptions(m) && m.VolumeOptions.DriverConfig.Options["type"] != "tmpfs" {
		return strings.TrimSuffix(m.VolumeOptions.DriverConfig.Options["device"], "/")
	}
	return object.PlaceOf(m).Path
}

func isOn(spec *swarm.ServiceSpec, name string) bool {
	return slices.ContainsFunc(spec.TaskTemplate.Networks, func(n swarm.NetworkAttachmentConfig) bool { return n.Target == name })
}

func (d *deploy) isSourceOn(name string) bool {
	return slices.ContainsFunc(d.theirs, func(svc *object.Service) bool { return isOn(&svc.Spec, name) })
}

func (d *deploy) leavesOutJob(spec *swarm.ServiceSpec) bool {
	if !cron.Scheduled(spec) {
		return false
	}
	d.note("The scheduled job %s is left out until the next deploy.", spec.Name)
	return true
}

// ownsAll reports whether all ports and host names must be taken for the source's, because it has no services to
// compare with.
func (d *deploy) ownsAll() bool { return d.isFirst && len(d.theirs) == 0 }

func (d *deploy) dropPorts(spec *swarm.ServiceSpec) {
	if spec.EndpointSpec == nil {
		return
	}
	spec.EndpointSpec.Ports = slices.DeleteFunc(spec.EndpointSpec.Ports, func(port swarm.PortConfig) bool {
		isSame := func(p swarm.PortConfig) bool { return swarmapi.PublishedOf(p) == swarmapi.PublishedOf(port) }
		publishes := func(svc *object.Service) bool {
			return slices.ContainsFunc(object.PortsOf(svc.Spec.EndpointSpec), isSame)
		}
		isTheirs := port.PublishedPort != 0 && (d.ownsAll() || slices.ContainsFunc(d.theirs, publishes))
		if isTheirs {
			d.note("Service %s does not publish port %d, which belongs to stack %s.", spec.Name, port.PublishedPort, d.sources[0])
			dropBindings(spec.Labels, port)
		}
		return isTheirs
	})
}

// dropBindings removes the addresses of a port, which the swarm refuses if the port is not published.
func dropBindings(labels map[string]string, port swarm.PortConfig) {
	bindings, _ := labelspec.Bindings(labels) // the plan refuses a wrong label
	if labelspec.Addresses(bindings, port) == nil {
		return
	}
	var kept []string
	for _, b := range bindings {
		if !b.Of(port) {
			kept = append(kept, b.String())
		}
	}
	labels[labelspec.PublishAddress] = strings.Join(kept, ",")
	if len(kept) == 0 {
		delete(labels, labelspec.PublishAddress)
	}
}

func (d *deploy) dropHosts(spec *swarm.ServiceSpec) {
	var theirs []string
	for _, svc := range d.theirs {
		routes, _ := httpspec.Parse(svc.Spec.Labels) // the swarm has checked them
		for _, r := range routes {
			theirs = append(theirs, r.Names()...)
		}
	}
	if dropped := httpspec.DropHosts(spec.Labels, func(host string) bool { return d.ownsAll() || slices.Contains(theirs, host) }); len(dropped) > 0 {
		d.note("Service %s does not serve %s, which belongs to stack %s.", spec.Name, strings.Join(dropped, ", "), d.sources[0])
	}
	// Traefik reads the labels of all services, and would send the source's requests to both.
	isTraefiks := func(key, _ string) bool { return strings.HasPrefix(key, "traefik.") }
	for key, rule := range spec.Labels {
		hasRule := func(svc *object.Service) bool {
			return slices.Contains(slices.Collect(maps.Values(svc.Spec.Labels)), rule)
		}
		if isTraefiks(key, rule) && strings.HasSuffix(key, ".rule") && slices.ContainsFunc(d.theirs, hasRule) {
			maps.DeleteFunc(spec.Labels, isTraefiks)
			d.note("Service %s has no labels for Traefik, because their rule belongs to stack %s.", spec.Name, d.sources[0])
		}
	}
}

// replaceNetworks gives the copy a network of its own in place of each of the source's. On a shared one, a name such as
// db would lead the tasks of both stacks to both databases.
func (d *deploy) replaceNetworks(spec *swarm.ServiceSpec) {
	for i, attachment := range spec.TaskTemplate.Networks {
		name := attachment.Target
		n, exists := swarmstate.ExactlyNamed(d.state.Networks, name)
		if !exists || n.Spec.Labels[api.StackLabel] == d.stack || !d.isSourceOn(name) && !d.isOfSource(n.Spec.Labels) {
			continue
		}
		own := network.CreateRequest{
			Name: d.stack + "_" + name, Driver: "overlay", Internal: n.Spec.Internal, Labels: map[string]string{api.StackLabel: d.stack},
			Options: cmp.Or(n.Spec.DriverConfiguration, &swarm.Driver{}).Options,
		}
		spec.TaskTemplate.Networks[i] = swarm.NetworkAttachmentConfig{Target: own.Name, Aliases: attachment.Aliases}
		d.wanted.Networks = slices.DeleteFunc(d.wanted.Networks, func(r network.CreateRequest) bool { return r.Name == name || r.Name == own.Name })
		d.wanted.Networks = append(d.wanted.Networks, own)
		d.note("Service %s is on network %s in place of %s, which stack %s uses.", spec.Name, own.Name, name, d.sources[0])
	}
}
