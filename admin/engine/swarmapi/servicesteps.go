package swarmapi

import (
	"slices"

	"skep/admin/engine/pipeline"
)

// Pipeline returns the steps of every change of a service, in the order in which they check it and apply it.
func (a *API) Pipeline() pipeline.Pipeline {
	core := pipeline.Pipeline{
		a.specStep(),
		identityStep(),
		referencesStep(),
		downgradeStep(),
		a.writeStep(), // the steps below find the new service in the transaction
		labelsStep(),
		privatePortsStep(),
		a.hostAccessStep(),
		a.dockerPathsStep(),
		a.versionStep(),
		startOrderStep(),
		scheduleStep(),
		skipJobsStep(),
		homesStep(),
	}
	// The features add their steps in appliance/features. The image is the last of the checks, because it may wait
	// for a registry.
	return slices.Concat(core, a.Added, pipeline.Pipeline{a.dataStep(), a.imageStep(), a.warningsStep()})
}
