package swarmapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/admin/rights"
	"skep/store/cron"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/startorder"
)

// addService adds the step for a service, or returns the error that its request would get.
func (p *stackPlanner) addService(ctx context.Context, spec swarm.ServiceSpec) error {
	fillSpec(&spec)
	if err := p.resolvePayloads(spec.TaskTemplate.ContainerSpec); err != nil {
		return err
	}
	old, ok := exactlyNamed(p.state.Services, spec.Name)
	if ok && !old.PendingDelete {
		return p.addUpdate(ctx, old, spec)
	}
	if err := CheckLabels(nil, spec); err != nil {
		return err
	}
	if err := hostaccess.Allow(ctx, rights.Service, spec, p.objects); err != nil {
		return err
	}
	p.Steps = append(p.Steps, api.StackStep{Kind: "service", Name: spec.Name, Action: api.StepCreate, Body: spec, Changes: api.DiffSpecs(nil, spec)})
	return p.check(ctx, nil, spec)
}

func (p *stackPlanner) addUpdate(ctx context.Context, old *object.Service, spec swarm.ServiceSpec) error {
	if old.Spec.Labels[api.StackLabel] != p.name {
		return errkind.Errorf(errdefs.ErrAlreadyExists, "it exists and is not part of stack %s", p.name)
	}
	if err := cmp.Or(checkChange(old, spec), CheckLabels(old, spec)); err != nil {
		return err
	}
	before := object.Copy(old.Spec)
	was, task := &before.TaskTemplate, &spec.TaskTemplate
	for i, target := range was.Networks {
		if n, ok := p.state.Networks.Get(target.Target); ok {
			was.Networks[i].Target = n.Spec.Name
		}
	}
	task.ForceUpdate = was.ForceUpdate
	// Clients list the platforms of one image in different ways.
	if was.ContainerSpec != nil && was.ContainerSpec.Image == task.ContainerSpec.Image && was.Placement != nil && task.Placement != nil {
		task.Placement.Platforms = was.Placement.Platforms
	}
	if len(api.DiffSpecs(was.ContainerSpec, task.ContainerSpec)) > 0 || startorder.SetsCommand(old, &spec, false) {
		if err := hostaccess.Allow(ctx, rights.Service, EffectiveLabels(spec, LabelsApply(old, spec)), p.objects); err != nil {
			return err
		}
	}
	p.api.versions.show(old)
	step := api.StackStep{Kind: "service", Name: spec.Name, Body: spec}
	changes := api.DiffSpecs(object.WithDefaults(before), object.WithDefaults(spec))
	if old.JobStatus != nil && !cron.Scheduled(&spec) {
		changes = append(changes, api.StackChange{Field: "Job", To: "runs again"})
	}
	p.Steps = append(p.Steps, step.Existing(old.ID, old.Version, changes))
	p.free(old.Endpoint.Ports, spec.EndpointSpec)
	return p.check(ctx, old, spec)
}

// resolvePayloads adds the IDs of the secrets and configs that exist and keep their data.
func (p *stackPlanner) resolvePayloads(c *swarm.ContainerSpec) error {
	for _, ref := range c.Secrets {
		if o, ok := exactlyNamed(p.state.Secrets, ref.SecretName); ok && !p.creates("secret", ref.SecretName) {
			ref.SecretID = o.ID
		} else if !p.creates("secret", ref.SecretName) {
			return missing("secret", []string{ref.SecretName})
		}
	}
	for _, ref := range c.Configs {
		if o, ok := exactlyNamed(p.state.Configs, ref.ConfigName); ok && !p.creates("config", ref.ConfigName) {
			ref.ConfigID = o.ID
		} else if !p.creates("config", ref.ConfigName) {
			return missing("config", []string{ref.ConfigName})
		}
	}
	return nil
}

func (p *stackPlanner) creates(kind, name string) bool { return p.created[kind+" "+name] }

// check checks a spec without the parts that depend on earlier steps. old may be nil.
func (p *stackPlanner) check(ctx context.Context, old *object.Service, spec swarm.ServiceSpec) error {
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
	if err := p.api.checkService(ctx, p.state, cmp.Or(old, &object.Service{}).ID, &spec); err != nil {
		return err
	}
	p.draft.Services[spec.Name] = drafted(old, spec)
	return p.api.checkDraft(ctx, p.draft, old, spec)
}

type publishedPort struct {
	number   uint32
	protocol network.IPProtocol
}

func publishedOf(p swarm.PortConfig) publishedPort {
	return publishedPort{p.PublishedPort, protocolOf(p)}
}

// checkOwnPorts refuses a port that an earlier service of the same file publishes.
func checkOwnPorts(spec swarm.ServiceSpec, earlier []swarm.ServiceSpec) error {
	for _, other := range earlier {
		for _, theirs := range object.PortsOf(other.EndpointSpec) {
			for _, own := range object.PortsOf(spec.EndpointSpec) {
				onOtherNodes := !object.InMesh(own) && !object.InMesh(theirs)
				if own.PublishedPort != 0 && publishedOf(own) == publishedOf(theirs) && !onOtherNodes {
					return httpapi.Invalid("port %d/%s is published by service %s too", own.PublishedPort, protocolOf(own), other.Name)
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
