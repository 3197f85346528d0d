package migration

import (
	"slices"

	"skep/store/httpspec"
	"skep/store/object"
)

// In version 1.0.0 the label skep.http.maintenance closed only the route without a name. Since 1.1.0 it also closes the
// service's named routes. An upgrade must not close a site, so the first leader after one of 1.0.0 gives each route that
// is open at that moment a label that keeps it so.

// sharedMaintenanceLevel is the format level of the first version with the new meaning.
const sharedMaintenanceLevel object.Format = 6

// keepRoutesOpen finds the previous leader in the state, where it stays until the new leader's loops run.
func keepRoutesOpen(s State) (steps []Step) {
	ledWithOldMeaning := func(n *object.Node) bool {
		return n.ManagerStatus != nil && n.ManagerStatus.Leader && object.FormatOf(&n.Description) < sharedMaintenanceLevel
	}
	if !slices.ContainsFunc(slices.Collect(s.Managers), ledWithOldMeaning) {
		return nil
	}
	for svc := range s.Services {
		sharing := httpspec.SharingMaintenance(svc.Spec.Labels)
		if len(sharing) == 0 {
			continue
		}
		next := object.Copy(svc)
		for _, route := range sharing {
			next.Spec.Labels[route.Label("maintenance")] = "false"
		}
		steps = append(steps, update(svc, next))
	}
	return steps
}
