package swarmapi

import (
	"context"
	"slices"

	"skep/admin/api"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/object"
)

// SweepStacks removes the files and releases of stacks that have no services. Call it after a service was removed: in the
// same transaction, two clients that remove the last two services would each see the other's. If it
// fails, the next call removes them.
func SweepStacks(ctx context.Context, state *swarmstate.State) {
	err := state.Change(context.WithoutCancel(ctx), func(s *store.Snapshot, tx *store.Tx) error {
		used := map[string]bool{}
		for o := range s.Services.All() {
			if !o.PendingDelete {
				used[o.Spec.Labels[api.StackLabel]] = true
			}
		}
		for o := range s.Stacks.All() {
			if !used[o.ID] {
				tx.Delete(o)
			}
		}
		for r := range s.Releases.All() {
			if !used[r.Stack] && !bringsServices(s.LastRelease(r.Stack)) {
				tx.Delete(r)
			}
		}
		return nil
	})
	if err != nil {
		state.Logger.WarnContext(ctx, "kept the file of a removed stack", "err", err)
	}
}

// bringsServices reports whether a release is about to create services. Its stack is new, or the
// release has removed all services to make others.
func bringsServices(r *object.Release) bool {
	return r.Outcome == object.Deploying && !r.Begun &&
		slices.ContainsFunc(r.Steps, func(s object.ReleaseStep) bool { return s.Action == object.StepCreate && !s.Sent })
}
