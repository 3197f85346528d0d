package swarmapi

import (
	"context"
	"slices"

	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/custody"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/warning"
)

// A caller that changes several objects together has to know beforehand what each request would do. For services, the
// pipeline has a dry run. This file has the rest: secrets, configs and images.

// PayloadPlan says what a stack's deploy would do with a secret or a config.
type PayloadPlan struct {
	Step api.StackStep
	// HasNewData is set if the name exists, and gets a new version.
	HasNewData bool
	// Revived is the ID of a former version with that data, which gets the name back.
	Revived string
}

// PlanSecret returns what a deploy would do with a secret, or the error that its request would get.
func (a *API) PlanSecret(ctx context.Context, s *store.Snapshot, spec swarm.SecretSpec) (PayloadPlan, error) {
	return a.secretPayloads().plan(ctx, s, spec)
}

// PlanConfig is [API.PlanSecret] for a config.
func (a *API) PlanConfig(ctx context.Context, s *store.Snapshot, spec swarm.ConfigSpec) (PayloadPlan, error) {
	return a.configPayloads().plan(ctx, s, spec)
}

func (p payloads[O, Spec]) plan(ctx context.Context, s *store.Snapshot, spec Spec) (plan PayloadPlan, _ error) {
	if err := p.validate(spec); err != nil {
		return plan, err
	}
	now := p.common(&spec)
	if now.driver != nil {
		return plan, httpapi.Unbuilt("secret drivers are")
	}
	plan.Step = api.StackStep{Kind: p.kind, Name: now.Name, Action: api.StepCreate, Body: spec}
	var labels map[string]string
	if o, ok := swarmstate.ExactlyNamed(p.table(s), now.Name); ok {
		old := p.common(p.spec(o))
		changes := api.DiffSpecs(swarm.Annotations{Name: old.Name, Labels: custody.Shown(old.Labels)}, *now.Annotations)
		if labels = old.Labels; !p.onlyRelabels(ctx, s, o, now) {
			if err := p.allowChange(ctx, s, o); err != nil {
				return plan, err
			}
			if err := p.checkDeployed(s, o, spec); err != nil {
				return plan, httpapi.Invalid("it already exists with different data, so give it a new name: %v", err)
			}
			changes = append(changes, api.StackChange{Field: "Data", To: "new version"})
			plan.HasNewData = true
			if former, isKnown := p.formerWith(ctx, s, spec); isKnown {
				plan.Revived = former.Key()
			}
		}
		plan.Step = plan.Step.Existing(o.Key(), o.Metadata().Version, changes)
	}
	if err := labelspec.CheckPayloadLabels(labels, now.Labels); err != nil {
		return plan, httpapi.Invalid("%v", err)
	}
	return plan, nil
}

// ObjectName names a network, a secret or a config. Kind is that of [api.StackStep].
type ObjectName struct{ Kind, Name string }

// ResolvePayloads adds their IDs to the secrets and configs that a container names. planned has those that are about to
// be created, with the ID that they will have, or "" if it is not known yet.
func ResolvePayloads(s *store.Snapshot, c *swarm.ContainerSpec, planned map[ObjectName]string) (err error) {
	if slices.Contains(c.Secrets, nil) || slices.Contains(c.Configs, nil) {
		return httpapi.Invalid("malformed reference to a secret or config")
	}
	for _, ref := range c.Secrets {
		if ref.SecretID, err = payloadID(s.Secrets, ObjectName{"secret", ref.SecretName}, planned); err != nil {
			return err
		}
	}
	for _, ref := range c.Configs {
		if ref.ConfigID, err = payloadID(s.Configs, ObjectName{"config", ref.ConfigName}, planned); err != nil {
			return err
		}
	}
	return nil
}

func payloadID[O object.Object](t *store.Table[O], name ObjectName, planned map[ObjectName]string) (string, error) {
	if id, ok := planned[name]; ok {
		return id, nil
	}
	if o, ok := swarmstate.ExactlyNamed(t, name.Name); ok {
		return o.Key(), nil
	}
	return "", missing(name.Kind, []string{name.Name})
}

// Pinned is the result of [API.PinImage].
type Pinned struct {
	// Tag is the image's name, without a digest.
	Tag      string
	Warnings warning.List
	// IsUnknown is set if the image could not be looked up.
	IsUnknown bool
	// IsUnresolved is set if the service may not get the image that the tag's registry has now. Cause says why.
	IsUnresolved bool
	Cause        string
}

// PinImage gives spec the digest of its image. old is nil for a new service. builtID is the ID of the image if this node
// has just built it, or "".
func (a *API) PinImage(ctx context.Context, s *store.Snapshot, old *object.Service, spec *swarm.ServiceSpec, auth *registry.AuthConfig, builtID string) Pinned {
	p := a.pinner(s, old, spec, auth)
	var warnings warning.List
	if builtID != "" {
		warnings = p.pinBuilt(ctx, builtID)
	} else {
		warnings = p.pin(ctx)
	}
	p.mark(ctx)
	// If the client sends the spec itself, the handler of its request needs the result of this lookup.
	if p.taken != nil {
		a.lookups.add(p.name.Tag, *p.taken)
	}
	return Pinned{Tag: p.name.Tag, Warnings: warnings, IsUnknown: p.isUnknown, IsUnresolved: p.isUnresolved, Cause: p.cause}
}

// ShowVersion returns the version of a service for a client, whose update may name it until the spec changes.
func (a *API) ShowVersion(o *object.Service) uint64 {
	a.versions.show(o)
	return o.Version.Index
}
