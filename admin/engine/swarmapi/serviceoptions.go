package swarmapi

import (
	"context"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/pipeline"
	"skep/store"
	"skep/store/object"
	"skep/store/warning"
)

// labelsStep checks the skep.* labels, and makes those of the container apply, unless they stay dormant. A rollback
// brings back what applied to the previous spec.
func labelsStep() pipeline.Step {
	return pipeline.Step{
		For:   pipeline.NewSpec,
		Check: func(_ context.Context, c *pipeline.Change) error { return CheckLabels(c.Old, *c.Spec) },
		Apply: func(_ context.Context, c *pipeline.Change, tx *store.Tx) error {
			if LabelsApply(c.Old, *c.Spec) {
				store.GrantOptions(tx, c.New)
			}
			if devicesApply(c.Old, *c.Spec) {
				store.GrantDevices(tx, c.New)
			}
			if hooksApply(c.Old, *c.Spec) {
				store.GrantHooks(tx, c.New)
			}
			return nil
		},
	}
}

// dormantWarnings warns of the labels that have no effect after an update.
func dormantWarnings(old *object.Service, spec swarm.ServiceSpec) warning.List {
	next := pipeline.Drafted(old, spec)
	next.Options = LabelsApply(old, spec)
	next.Devices = devicesApply(old, spec)
	next.Hooks = hooksApply(old, spec)
	if text := DormantLabels(next, nil); text != "" {
		return warning.List{{Code: warning.DormantLabels, Subject: spec.Name, Text: text}}
	}
	return nil
}
