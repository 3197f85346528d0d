package stackcopy

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/swarmstate"
)

// Step keeps a copy apart from its source if a client changes its services one by one, as docker stack deploy does.
// Such a request names no env files, and cannot be adapted. So it is refused if it gives the service something of the
// source that no deploy has given the copy: a credential, a network, or a value in place of one of its own.
func Step() pipeline.Step {
	return pipeline.Step{For: pipeline.Request, Check: func(ctx context.Context, c *pipeline.Change) error {
		stack := c.Spec.Labels[api.StackLabel]
		if stack == "" {
			return nil
		}
		d := newDeploy(c.State, stack, "")
		if len(d.sources) == 0 {
			return nil
		}
		if taken := d.takenBy(swarmstate.NameNetworks(c.State, *c.Spec), admin.Caller(ctx).Role); len(taken) > 0 {
			return refuse("stack %s is a copy of stack %s, and service %s would get the same %s: deploy it with 'skep stack deploy', which keeps the two apart",
				stack, strings.Join(d.sources, " and so of "), c.Spec.Name, strings.Join(taken, ", "))
		}
		return nil
	}}
}

// takenBy names what a spec has of the source, and the copy has not got before.
func (d *deploy) takenBy(spec swarm.ServiceSpec, role admin.Role) (taken []string) {
	var accepted []swarm.ServiceSpec
	for _, svc := range servicesOf(d.state, d.stack) {
		accepted = append(accepted, svc.Spec)
	}
	if last := d.state.LastRelease(d.stack); last != nil {
		for _, released := range last.Specs() {
			accepted = append(accepted, swarmstate.NameNetworks(d.state, *released))
		}
	}
	theirs, own, wanted := d.deployed(role, d.sources...), d.settingsOf(accepted, nil, role), d.settingsOf([]swarm.ServiceSpec{spec}, nil, role)
	for _, name := range slices.Sorted(maps.Keys(wanted.values)) {
		value := wanted.values[name][0]
		isTheirs := theirs.has(name, value) && !own.has(name, value) && !theirs.opensDatabase(value)
		if isTheirs && (isCredential(name, value) || own.values[name] != nil) {
			taken = append(taken, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(wanted.secrets)) {
		if data := wanted.secrets[name]; theirs.hasSecret(data) && !own.hasSecret(data) && !theirs.opensDatabase(data) {
			taken = append(taken, "secret "+name)
		}
	}
	for _, n := range spec.TaskTemplate.Networks {
		hasIt := func(other swarm.ServiceSpec) bool { return isOn(&other, n.Target) }
		if d.isSourceOn(n.Target) && !slices.ContainsFunc(accepted, hasIt) {
			taken = append(taken, "network "+n.Target)
		}
	}
	return taken
}
