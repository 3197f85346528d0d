package manager

import (
	"context"
	"errors"
	"slices"

	"skep/store"
	"skep/store/httpspec"
	"skep/store/object"
)

// In version 1.0.0 the label skep.http.maintenance closed only the route without a name. Since 1.1.0 it also closes the
// service's named routes. An upgrade must not close a site, so the first leader after one of 1.0.0 gives each route that
// is open at that moment a label that keeps it so.

// sharedMaintenanceLevel is the format level of the first version with the new meaning.
const sharedMaintenanceLevel object.Format = 6

// keepRoutesOpen must finish before the loops start. They send the routes to the proxies, and record the new leader.
func keepRoutesOpen(ctx context.Context, s store.Proposer) error {
	for {
		snap := s.Snapshot()
		changed := withRoutesKeptOpen(snap)
		if len(changed) == 0 {
			return nil
		}
		tx := store.Begin(snap)
		tx.Update(changed[0]) // one at a time, because a command has a limited size
		if _, err := s.Propose(ctx, tx); err != nil && !errors.Is(err, store.ErrSequence) {
			return err
		}
	}
}

// withRoutesKeptOpen returns new versions of the services that need such labels.
func withRoutesKeptOpen(s *store.Snapshot) (changed []*object.Service) {
	ledWithOldMeaning := func(n *object.Node) bool {
		return n.ManagerStatus != nil && n.ManagerStatus.Leader && object.FormatOf(&n.Description) < sharedMaintenanceLevel
	}
	if !slices.ContainsFunc(slices.Collect(s.Managers()), ledWithOldMeaning) {
		return nil
	}
	for svc := range s.Services.All() {
		sharing := httpspec.SharingMaintenance(svc.Spec.Labels)
		if len(sharing) == 0 {
			continue
		}
		next := object.Copy(svc)
		for _, route := range sharing {
			next.Spec.Labels[route.Label("maintenance")] = "false"
		}
		changed = append(changed, next)
	}
	return changed
}
