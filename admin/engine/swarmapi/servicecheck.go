package swarmapi

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/cron"
	"skep/store/errkind"
	"skep/store/fixedip"
	"skep/store/httpspec"
	"skep/store/object"
)

// LookupTimeout limits how long a service waits for a registry to return a digest.
const LookupTimeout = 25 * time.Second

// specStep refuses a spec that can never run.
func (a *API) specStep() pipeline.Step {
	return pipeline.Step{For: pipeline.NewSpec, Check: func(ctx context.Context, c *pipeline.Change) error {
		spec := c.Spec
		if c.Earlier.Stored != nil {
			spec = new(c.Earlier.Stored(*spec))
		}
		return a.checkService(ctx, c.State, c.ID(), spec)
	}}
}

// identityStep refuses to change a service's name or mode.
func identityStep() pipeline.Step {
	return pipeline.Step{For: pipeline.NewSpec, Check: func(_ context.Context, c *pipeline.Change) error {
		switch {
		case c.Old == nil:
		case c.Spec.Name != c.Old.Spec.Name:
			return errkind.Errorf(errdefs.ErrNotImplemented, "renaming services is not supported")
		case swarmstate.ModeOf(c.Spec.Mode) != swarmstate.ModeOf(c.Old.Spec.Mode):
			return errkind.Errorf(errdefs.ErrNotImplemented, "service mode change is not allowed")
		}
		return nil
	}}
}

// referencesStep makes the transaction fail if a network, secret or config of the spec is removed before the commit.
// An automatic rollback goes ahead without them, because it keeps the old tasks that still run.
func referencesStep() pipeline.Step {
	return pipeline.Step{For: pipeline.Any &^ pipeline.AutoRollback, Apply: func(_ context.Context, c *pipeline.Change, tx *store.Tx) error {
		return refer(c.State, tx, c.ID(), *c.Spec)
	}}
}

// checkService refuses a spec that can never run, and resolves its networks. id
// is the service that the spec is for, empty for a new one.
func (a *API) checkService(ctx context.Context, s *store.Snapshot, id string, spec *swarm.ServiceSpec) error {
	if err := object.ValidateService(*spec); err != nil {
		return err
	}
	if err := cron.Check(spec); err != nil {
		return err
	}
	if err := object.CheckRebalance(spec); err != nil {
		return err
	}
	if spec.TaskTemplate.Runtime != swarm.RuntimeContainer || spec.TaskTemplate.PluginSpec != nil || spec.TaskTemplate.NetworkAttachmentSpec != nil {
		return httpapi.Unbuilt("runtimes other than container are")
	}
	if err := checkComplete(spec.TaskTemplate); err != nil {
		return err
	}
	if err := checkBuilt(s, id, &spec.TaskTemplate); err != nil {
		return err
	}
	if err := a.Networks.ResolveTargets(ctx, spec.TaskTemplate.Networks); err != nil {
		return err
	}
	if err := checkEndpointOptions(spec.TaskTemplate.Networks); err != nil {
		return err
	}
	if err := fixedip.Check(s, id, spec); err != nil {
		return httpapi.Invalid("%v", err)
	}
	return checkReferences(s, id, *spec)
}

// checkComplete refuses lists with null elements.
func checkComplete(t swarm.TaskSpec) error {
	if t.Placement != nil {
		for _, p := range t.Placement.Preferences {
			if p.Spread == nil {
				return httpapi.Invalid("malformed placement preference: only spread is supported")
			}
		}
	}
	if t.ContainerSpec != nil && slices.Contains(t.ContainerSpec.Ulimits, nil) {
		return httpapi.Invalid("malformed ulimit")
	}
	return nil
}

// refer makes a transaction depend on the objects that a service's new spec
// refers to. It refuses what checkReferences refuses.
func refer(s *store.Snapshot, tx *store.Tx, id string, spec swarm.ServiceSpec) error {
	if err := checkReferences(s, id, spec); err != nil {
		return err
	}
	for _, t := range spec.TaskTemplate.Networks {
		if n, ok := s.Networks.Get(t.Target); ok {
			tx.There(n)
		}
	}
	if swarmstate.NeedsIngress(spec) {
		for n := range s.Networks.All() {
			if n.Spec.Ingress && !n.PendingDelete {
				tx.There(n)
			}
		}
	}
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		for _, ref := range c.Secrets {
			if o, ok := s.Secrets.Get(ref.SecretID); ok {
				tx.There(o)
			}
		}
		for _, ref := range c.Configs {
			if o, ok := s.Configs.Get(ref.ConfigID); ok {
				tx.There(o)
			}
		}
	}
	return nil
}

// checkReferences refuses a spec that conflicts with the swarm's state: it refers
// to objects that do not exist, or publishes a port of another service.
func checkReferences(s *store.Snapshot, id string, spec swarm.ServiceSpec) error {
	if err := checkNetworks(s, spec); err != nil {
		return err
	}
	c := spec.TaskTemplate.ContainerSpec
	if c == nil {
		return nil
	}
	var secrets, configs []string
	for _, ref := range c.Secrets {
		if _, ok := s.Secrets.Get(ref.SecretID); !ok {
			secrets = append(secrets, ref.SecretName)
		}
	}
	for _, ref := range c.Configs {
		if _, ok := s.Configs.Get(ref.ConfigID); !ok {
			configs = append(configs, ref.ConfigName)
		}
	}
	if err := missing("secret", secrets); err != nil {
		return err
	}
	if err := missing("config", configs); err != nil {
		return err
	}
	return checkPorts(s, id, spec.EndpointSpec)
}

// checkNetworks refuses networks that are not there or do not go together, and
// ports on all nodes where there is no network for that.
func checkNetworks(s *store.Snapshot, spec swarm.ServiceSpec) error {
	targets := spec.TaskTemplate.Networks
	for _, t := range targets {
		if n, ok := s.Networks.Get(t.Target); !object.Predefined(t.Target) && (!ok || n.PendingDelete) {
			return httpapi.Invalid("network %s not found", t.Target)
		}
		if t.Target != "host" && t.Target != "none" {
			continue
		}
		if len(targets) > 1 {
			return httpapi.Invalid("network %s cannot be used together with others", t.Target)
		}
		if routes, _ := httpspec.Parse(spec.Labels); len(routes) > 0 {
			return httpapi.Invalid("label %s: a service on network %s cannot have HTTP routes", routes[0].Label("host"), t.Target)
		}
		if swarmstate.NeedsIngress(spec) {
			return httpapi.Invalid("a service on network %s cannot publish ports in ingress mode", t.Target)
		}
	}
	if !swarmstate.NeedsIngress(spec) {
		return nil
	}
	for n := range s.Networks.All() {
		if n.Spec.Ingress && !n.PendingDelete {
			return nil
		}
	}
	return errkind.Errorf(errdefs.ErrFailedPrecondition, "service needs ingress network, but no ingress network is present")
}

func missing(kind string, names []string) error {
	switch len(names) {
	case 0:
		return nil
	case 1:
		return httpapi.Invalid("%s not found: %s", kind, names[0])
	}
	return httpapi.Invalid("%ss not found: %s", kind, strings.Join(names, ", "))
}

// checkPorts refuses ports that another service publishes. Two services may
// publish the same port in host mode: the scheduler puts them on different nodes.
func checkPorts(s *store.Snapshot, id string, endpoint *swarm.EndpointSpec) error {
	wanted := map[PublishedPort]swarm.PortConfigPublishMode{}
	for _, p := range object.PortsOf(endpoint) {
		if p.PublishedPort != 0 {
			wanted[PublishedOf(p)] = p.PublishMode
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	for other := range s.Services.All() {
		if other.ID == id || other.PendingDelete {
			continue
		}
		// The allocated ports include those that the spec asks for.
		for _, p := range slices.Concat(other.Endpoint.Ports, object.PortsOf(other.Spec.EndpointSpec)) {
			mode, clash := wanted[PublishedOf(p)]
			has := p.PublishMode
			if !clash || mode == swarm.PortConfigPublishModeHost && has == mode {
				continue
			}
			as := "an ingress port"
			if has == swarm.PortConfigPublishModeHost {
				as = "a host-published port"
			}
			return httpapi.Invalid("port '%d' is already in use by service '%s' (%s) as %s", p.PublishedPort, other.Spec.Name, other.ID, as)
		}
	}
	return nil
}

// needsPin reports whether an update changes the image or forces an update.
// Pinning the image when a service is only scaled would replace its tasks.
func needsPin(old, now swarm.ServiceSpec) bool {
	o, n := old.TaskTemplate.ContainerSpec, now.TaskTemplate.ContainerSpec
	return o == nil || n == nil || o.Image != n.Image || old.TaskTemplate.ForceUpdate != now.TaskTemplate.ForceUpdate
}

// PublishedPort identifies a published port.
type PublishedPort struct {
	Number   uint32
	Protocol network.IPProtocol
}

// PublishedOf returns the port that p publishes.
func PublishedOf(p swarm.PortConfig) PublishedPort {
	return PublishedPort{p.PublishedPort, cmp.Or(p.Protocol, network.TCP)}
}
