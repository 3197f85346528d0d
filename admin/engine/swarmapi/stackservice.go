package swarmapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/swarmstate"
	"skep/admin/engine/volumeapi"
	"skep/admin/release"
	"skep/store"
	"skep/store/errkind"
	"skep/store/homes"
	"skep/store/httproute"
	"skep/store/labelspec"
	"skep/store/object"
)

// addServices plans the services, and checks each step as its request would be.
func (p *stackPlanner) addServices(ctx context.Context, want release.Wanted) (planned release.Planned, _ error) {
	for i := range want.Services {
		spec := &want.Services[i]
		fillSpec(spec)
		*spec = swarmstate.NameNetworks(p.state, *spec)
		if err := cmp.Or(checkOwnPorts(*spec, want.Services[:i]), p.resolvePayloads(spec.TaskTemplate.ContainerSpec)); err != nil {
			return planned, fmt.Errorf("service %s: %w", spec.Name, err)
		}
	}
	planned = release.Plan(p.state.LastRelease(p.name), want, swarmstate.Stack(p.state, p.name))
	p.Notes = slices.Concat(p.Notes, planned.Notes)
	p.Warnings = slices.Concat(p.Warnings, planned.Warnings)
	p.advice = append(p.advice, planned.Advice...)
	p.advise(homes.SplitWarnings(p.state, want.Services...)...)
	for _, shown := range planned.Steps() {
		if err := p.addService(ctx, planned.Release.Step(shown.Name), shown); err != nil {
			return planned, fmt.Errorf("service %s: %w", shown.Name, err)
		}
	}
	p.Warnings = append(p.Warnings, volumeapi.DraftOf(p.state, p.draft).FailoverWarnings()...)
	if err := (httproute.Draft{State: p.state, Services: p.draft.Services, Secrets: p.draft.Secrets}).CheckSecrets(time.Now()); err != nil {
		return planned, httpapi.Invalid("%v", err)
	}
	return planned, nil
}

// checkData refuses specs with which a service would start without its data.
func checkData(s *store.Snapshot, stack string, specs []swarm.ServiceSpec) error {
	change := release.Succession{Stack: stack, Running: swarmstate.StackSpecs(s, stack), Wanted: specs}
	var losses []string
	for _, l := range change.Losses() {
		losses = append(losses, l.String())
	}
	if len(losses) > 0 {
		return httpapi.Invalid("%v", release.RefuseLosses(losses, "deploy with 'skep stack deploy --allow-empty'"))
	}
	return nil
}

// existing returns the service of a name, or nil.
func (p *stackPlanner) existing(name string) *object.Service {
	if old, ok := exactlyNamed(p.state.Services, name); ok && !old.PendingDelete {
		return old
	}
	return nil
}

// addService adds the step for a service, or returns the error that its request would get.
func (p *stackPlanner) addService(ctx context.Context, step *object.ReleaseStep, shown api.StackStep) error {
	old := p.existing(step.Name)
	if old != nil {
		if old.Spec.Labels[api.StackLabel] != p.name {
			return errkind.Errorf(errdefs.ErrAlreadyExists, "it exists and is not part of stack %s", p.name)
		}
		p.api.versions.show(old)
		shown.Version = old.Version.Index
		step.Restricted = old.Restricted
	}
	if step.Action == object.StepRemove {
		p.Steps = append(p.Steps, shown)
		p.free(old.Endpoint.Ports, nil)
		return p.try(ctx, step.Name, old, nil)
	}
	spec := object.Copy(*step.Spec)
	if step.Action == object.StepKeep {
		p.advise(p.api.serviceWarnings(spec)...)
		p.Steps = append(p.Steps, shown)
		return nil
	}
	if old != nil {
		spec.TaskTemplate.ForceUpdate = old.Spec.TaskTemplate.ForceUpdate
		p.free(old.Endpoint.Ports, spec.EndpointSpec)
	}
	shown.Body = spec // the dashboard of an earlier version sends it
	p.Steps = append(p.Steps, shown)
	if changesWork(p.state, old, spec) {
		step.Restricted = hostaccess.Restricts(ctx, spec)
	}
	return p.try(ctx, step.Name, old, &spec)
}

// try makes the dry run of a step, and adds the step to the draft. old is nil for a new service, and spec for a removal.
func (p *stackPlanner) try(ctx context.Context, name string, old *object.Service, spec *swarm.ServiceSpec) error {
	c := pipeline.Change{Cause: pipeline.Plan, State: p.state, Old: old, Spec: spec, Earlier: p.draft}
	if err := p.api.Pipeline().DryRun(ctx, &c); err != nil {
		return err
	}
	p.Warnings = append(p.Warnings, c.Warnings...)
	p.advise(c.Advice...)
	p.draft.Services[name] = nil
	if spec != nil {
		p.draft.Services[name] = pipeline.Drafted(old, *spec)
	}
	return nil
}

// resolvePayloads adds the IDs of the secrets and configs that exist and keep their data.
func (p *stackPlanner) resolvePayloads(c *swarm.ContainerSpec) error {
	if slices.Contains(c.Secrets, nil) || slices.Contains(c.Configs, nil) {
		return httpapi.Invalid("malformed reference to a secret or config")
	}
	for _, ref := range c.Secrets {
		ref.SecretID = p.revived["secret "+ref.SecretName]
		if o, ok := exactlyNamed(p.state.Secrets, ref.SecretName); ok && !p.creates("secret", ref.SecretName) {
			ref.SecretID = o.ID
		} else if !p.creates("secret", ref.SecretName) {
			return missing("secret", []string{ref.SecretName})
		}
	}
	for _, ref := range c.Configs {
		ref.ConfigID = p.revived["config "+ref.ConfigName]
		if o, ok := exactlyNamed(p.state.Configs, ref.ConfigName); ok && !p.creates("config", ref.ConfigName) {
			ref.ConfigID = o.ID
		} else if !p.creates("config", ref.ConfigName) {
			return missing("config", []string{ref.ConfigName})
		}
	}
	return nil
}

func (p *stackPlanner) creates(kind, name string) bool { return p.created[kind+" "+name] }

// storedPart returns a spec without the parts that depend on earlier steps.
func (p *stackPlanner) storedPart(spec swarm.ServiceSpec) swarm.ServiceSpec {
	spec = object.Copy(spec)
	t, c := &spec.TaskTemplate, spec.TaskTemplate.ContainerSpec
	t.Networks = slices.DeleteFunc(t.Networks, func(n swarm.NetworkAttachmentConfig) bool { return p.creates("network", n.Target) })
	c.Secrets = slices.DeleteFunc(c.Secrets, func(ref *swarm.SecretReference) bool { return ref.SecretID == "" })
	c.Configs = slices.DeleteFunc(c.Configs, func(ref *swarm.ConfigReference) bool { return ref.ConfigID == "" })
	if slices.ContainsFunc(p.Steps, func(s api.StackStep) bool { return s.Action == api.StepRemove }) { // which may free an address
		for i := range t.Networks {
			delete(t.Networks[i].DriverOpts, labelspec.FixedIPv4)
			delete(t.Networks[i].DriverOpts, labelspec.FixedIPv6)
		}
	}
	if e := spec.EndpointSpec; e != nil {
		e.Ports = slices.DeleteFunc(e.Ports, func(port swarm.PortConfig) bool { return p.freed[publishedOf(port)] })
	}
	return spec
}

type publishedPort struct {
	number   uint32
	protocol network.IPProtocol
}

func publishedOf(p swarm.PortConfig) publishedPort {
	return publishedPort{p.PublishedPort, cmp.Or(p.Protocol, network.TCP)}
}

// checkOwnPorts refuses a port that an earlier service of the same file publishes.
func checkOwnPorts(spec swarm.ServiceSpec, earlier []swarm.ServiceSpec) error {
	for _, other := range earlier {
		for _, theirs := range object.PortsOf(other.EndpointSpec) {
			for _, own := range object.PortsOf(spec.EndpointSpec) {
				onOtherNodes := !object.InMesh(own) && !object.InMesh(theirs)
				if own.PublishedPort != 0 && publishedOf(own) == publishedOf(theirs) && !onOtherNodes {
					return httpapi.Invalid("port %d/%s is published by service %s too", own.PublishedPort, publishedOf(own).protocol, other.Name)
				}
			}
		}
	}
	return nil
}

// free notes that a service stops publishing the ports that next does not have. next may be nil.
func (p *stackPlanner) free(ports []swarm.PortConfig, next *swarm.EndpointSpec) {
	kept := map[publishedPort]bool{}
	for _, port := range cmp.Or(next, &swarm.EndpointSpec{}).Ports {
		kept[publishedOf(port)] = true
	}
	for _, port := range ports {
		if !kept[publishedOf(port)] {
			p.freed[publishedOf(port)] = true
		}
	}
}
