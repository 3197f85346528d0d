package proxyapi

import (
	"context"
	"time"

	"skep/admin/engine/pipeline"
	"skep/store"
	"skep/store/httproute"
)

// Step refuses HTTP routes that cannot work or that another service has, and keeps routes closed whose
// authorizer goes away.
func Step() pipeline.Step {
	check := func(_ context.Context, c *pipeline.Change) error {
		if c.Spec == nil {
			return nil
		}
		return httproute.Draft{State: c.State, Services: c.Earlier.Services, Secrets: c.Earlier.Secrets}.Check(c.Old, *c.Spec, time.Now())
	}
	return pipeline.Step{For: pipeline.Any, Removals: true, Check: check, Apply: func(ctx context.Context, c *pipeline.Change, tx *store.Tx) error {
		// Another service may have taken a route since the check. That must not leave a failed update in place.
		if !c.Is(pipeline.AutoRollback) {
			if err := check(ctx, c); err != nil {
				return err
			}
		}
		if c.Old == nil {
			return nil
		}
		return httproute.KeepGuarded(tx, c.Old, c.New)
	}}
}
