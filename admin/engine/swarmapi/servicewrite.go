package swarmapi

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine/pipeline"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// writeStep writes the service itself.
func (a *API) writeStep() pipeline.Step {
	return pipeline.Step{For: pipeline.Any, Removals: true, Apply: func(_ context.Context, c *pipeline.Change, tx *store.Tx) error {
		switch {
		case c.Spec == nil:
			tx.Delete(c.Old)
			endRuns(c.State, tx, c.Old)
		case c.Old == nil:
			c.New = store.CreateService(tx, *c.Spec, c.Auth)
			presetEndpoint(c.New)
		case !a.versions.current(c.Old, c.Version):
			return store.ErrSequence
		case c.Is(pipeline.NewSpec):
			c.New = store.UpdateService(tx, c.Old, *c.Spec, c.Auth)
		default:
			c.New = store.RollbackService(tx, c.Old, c.Is(pipeline.AutoRollback), c.Reason, c.Now)
		}
		return nil
	}}
}

// endRuns removes the commands of "skep stack run" together with the last service of their stack. They would keep its
// networks and secrets in use, and so make its removal fail halfway.
func endRuns(s *store.Snapshot, tx *store.Tx, removed *object.Service) {
	stack := removed.Spec.Labels[labelspec.Stack]
	if stack == "" {
		return
	}
	var runs []*object.Service
	for o := range s.Services.All() {
		if o.ID != removed.ID && o.Spec.Labels[labelspec.Stack] == stack {
			return
		}
		if labelspec.IsRun(o.Spec.Annotations) && o.Spec.Labels[labelspec.RunStack] == stack {
			runs = append(runs, o)
		}
	}
	for _, run := range runs {
		tx.Delete(run)
	}
}

// versionStep refuses an update whose caller has not seen the present spec. The transaction checks that again, but
// this spares an outdated request the checks that ask nodes and registries.
func (a *API) versionStep() pipeline.Step {
	return pipeline.Step{For: pipeline.Request | pipeline.Release | pipeline.Rollback, Check: func(_ context.Context, c *pipeline.Change) error {
		if c.Old != nil && !a.versions.current(c.Old, c.Version) {
			return store.ErrSequence
		}
		return nil
	}}
}

// presetEndpoint sets the mode of a new service without ports as the allocator would. That saves it a write if the
// service needs no virtual IP either.
func presetEndpoint(o *object.Service) {
	if e := o.Spec.EndpointSpec; e == nil || len(e.Ports) == 0 {
		o.Endpoint.Spec.Mode = swarm.ResolutionModeVIP
		if e != nil && e.Mode != "" {
			o.Endpoint.Spec.Mode = e.Mode
		}
	}
}

// RollBackFailedUpdate adds the leader's automatic rollback of a service to tx. The service has a previous spec.
func (a *API) RollBackFailedUpdate(ctx context.Context, tx *store.Tx, svc *object.Service, reason string, now time.Time) error {
	// The previous spec was accepted with the rights of its author, who may be an admin.
	ctx = admin.WithPrincipal(ctx, admin.Principal{Name: "the leader", Role: admin.Admin})
	c := pipeline.Change{Cause: pipeline.AutoRollback, Old: svc, Spec: svc.PreviousSpec, Version: svc.Version, Reason: reason, Now: now}
	if err := a.Pipeline().Apply(ctx, &c, tx); err != nil {
		return err
	}
	return tx.Require(tx.Needs())
}
