package swarmapi

import (
	"context"

	"skep/admin/engine/hostaccess"
	"skep/admin/engine/pipeline"
	"skep/admin/rights"
	"skep/store"
)

// hostAccessStep lets only admins give a service access to the host, and marks the secrets and configs that it mounts.
func (a *API) hostAccessStep() pipeline.Step {
	return pipeline.Step{For: pipeline.Any, Removals: true, Check: a.allowHostAccess, Prepare: a.markPayloads, Apply: keepRestrictions}
}

func (a *API) allowHostAccess(ctx context.Context, c *pipeline.Change) error {
	var labelsApply bool
	switch {
	case c.Spec == nil:
		return nil
	case c.Is(pipeline.Rollback):
		labelsApply = c.Old.PreviousOptions
	case ChangesWork(c.State, c.Old, *c.Spec):
		labelsApply = LabelsApply(c.Old, *c.Spec)
	default:
		return nil // the tasks run the same as before, so an operator can scale an admin's service
	}
	objects := c.Earlier.Objects
	if objects == nil {
		objects = new(a.Guard.SwarmObjects(ctx, c.State))
	}
	return hostaccess.Allow(ctx, rights.Service, EffectiveLabels(*c.Spec, labelsApply), *objects)
}

func (a *API) markPayloads(ctx context.Context, c *pipeline.Change) func(*store.Tx) {
	if c.Spec == nil || !c.Is(pipeline.NewSpec) || !ChangesWork(c.State, c.Old, *c.Spec) {
		return nil
	}
	return a.Guard.Marks(ctx, c.State, *c.Spec)
}

// keepRestrictions reserves for admins what a spec with access to the host has mounted, and has the nodes check the
// volumes of a spec that an operator gives a service.
func keepRestrictions(ctx context.Context, c *pipeline.Change, tx *store.Tx) error {
	if c.Old != nil {
		hostaccess.MarkMounted(tx, c.Old.Spec)
	}
	if c.Spec == nil {
		return nil
	}
	goesBack := !c.Is(pipeline.NewSpec)
	if goesBack {
		hostaccess.MarkMounted(tx, *c.Spec)
	}
	// An admin's rollback does not lift the restriction that the previous spec had.
	restricts := hostaccess.Restricts(ctx, *c.Spec)
	if ChangesWork(c.State, c.Old, *c.Spec) && (restricts || !goesBack) {
		store.RestrictService(tx, c.New, restricts)
	}
	return nil
}
