package swarmapi

import (
	"context"

	"skep/admin/engine/pipeline"
	"skep/store"
	"skep/store/cron"
	"skep/store/homes"
	"skep/store/startorder"
)

// The steps in this file connect the rule packages of store to the pipeline.

// startOrderStep refuses circles of dependencies, and makes a pre-deploy command due.
func startOrderStep() pipeline.Step {
	return pipeline.Step{
		For: pipeline.Any,
		Check: func(_ context.Context, c *pipeline.Change) error {
			return startorder.Draft{State: c.State, Services: c.Earlier.Services}.Check(c.Old, c.Spec, c.ReplacesTasks())
		},
		Apply: func(_ context.Context, c *pipeline.Change, _ *store.Tx) error {
			switch {
			case c.Old == nil:
				startorder.Created(c.New)
			case c.Is(pipeline.NewSpec): // a rollback brings back the stored order of the previous spec
				startorder.Changed(c.Old, c.New, c.ReplacesTasks())
			}
			return nil
		},
	}
}

// scheduleStep keeps a scheduled job from running only because it was created or changed.
func scheduleStep() pipeline.Step {
	return pipeline.Step{For: pipeline.Any, Apply: func(_ context.Context, c *pipeline.Change, _ *store.Tx) error {
		if c.Old == nil {
			cron.Created(c.New, c.Now)
		} else {
			cron.Changed(c.Old, c.New, c.Is(pipeline.NewSpec) && isForced(c.Old, *c.Spec), c.Now)
		}
		return nil
	}}
}

// skipJobsStep completes a service that the rollback of its stack writes. It undoes what the two steps above have made due.
func skipJobsStep() pipeline.Step {
	return pipeline.Step{For: pipeline.Release, Apply: func(_ context.Context, c *pipeline.Change, _ *store.Tx) error {
		if c.SkipsJobs {
			store.TakeBack(c.New, c.Now)
		}
		return nil
	}}
}

// homesStep keeps in node labels where a removed service has local volumes, so that a new service of the same name
// finds the data. Until then its tasks are the only record of that.
func homesStep() pipeline.Step {
	return pipeline.Step{For: pipeline.Any, Removals: true, Apply: func(_ context.Context, c *pipeline.Change, tx *store.Tx) error {
		if c.Spec == nil {
			for _, n := range homes.Mark(c.State, c.Old) {
				tx.Update(n)
			}
		}
		return nil
	}}
}
