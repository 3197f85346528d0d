package swarmapi

import (
	"skep/admin/engine/pipeline"
	"skep/admin/engine/stackhistory"
)

// Pipeline returns the steps of every change of a service, in the order in which they check it and apply it.
func (a *API) Pipeline() pipeline.Pipeline {
	return pipeline.Pipeline{
		a.specStep(),
		identityStep(),
		referencesStep(),
		a.writeStep(), // the steps below find the new service in the transaction
		labelsStep(),
		stackMountsStep(),
		a.hostAccessStep(),
		a.dockerPathsStep(),
		a.versionStep(),
		routesStep(),
		startOrderStep(),
		scheduleStep(),
		skipJobsStep(),
		homesStep(),
		stackhistory.Step(),
		a.Volumes.Step(),
		a.imageStep(), // last of the checks, because it may wait for a registry
		a.warningsStep(),
	}
}
