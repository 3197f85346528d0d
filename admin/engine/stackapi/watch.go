package stackapi

import (
	"context"
	"slices"

	"skep/admin/engine/stackstate"
	"skep/admin/engine/swarmapi"
	"skep/admin/engine/swarmstate"
	"skep/admin/release"
	"skep/store"
	"skep/store/object"
)

// watch runs a [release.Watcher] for a release that has succeeded, and stores its result.
func (a *API) watch(ctx context.Context, s store.Proposer, r *object.Release) error {
	var state release.State
	var seen uint64
	watcher := release.Watcher{
		Look: func(context.Context) (release.State, error) {
			snap := s.Snapshot()
			if snap.Index == seen { // as in most of the five minutes
				return state, nil
			}
			if !release.Repeats(currentVersion(snap, r), r) { // 'secret update' has changed the specs
				return state, errSuperseded
			}
			state, seen = stackstate.Stack(snap, r.Stack), snap.Index
			for i := range state.Services {
				if spec := &state.Services[i].Spec; len(swarmapi.DataPlaces(snap, spec)) > 0 {
					state.Writers = append(state.Writers, spec.Name)
				}
			}
			return state, nil
		},
		Try: func(ctx context.Context, old *object.ReleaseStep) (*release.Trial, error) {
			trial, err := a.try(ctx, s, old)
			if err != nil {
				a.State.Logger.WarnContext(ctx, "cannot start the old version of a failing service", "service", old.Name, "err", err)
			}
			return trial, err
		},
	}
	result := object.Copy(r)
	if err := watcher.Watch(ctx, result); err != nil {
		return err
	}
	return updateRelease(ctx, s, r, func(stored *object.Release) {
		stored.Steps = slices.Clone(result.Steps)
		stored.Outcome, stored.Error, stored.Ended, stored.Atomic = result.Outcome, result.Error, result.Ended, result.Atomic
	})
}

func (a *API) try(ctx context.Context, s store.Proposer, old *object.ReleaseStep) (*release.Trial, error) {
	live, err := swarmstate.FindService(s.Snapshot(), old.Name)
	if err != nil {
		return nil, err
	}
	id, stop, err := a.Runs.Try(ctx, live, old)
	if err != nil {
		return nil, err
	}
	task := func() release.Task {
		snap := s.Snapshot()
		for t := range snap.Tasks.By(store.ByService, id) {
			return stackstate.Task(snap, t, map[string]bool{})
		}
		return release.Task{}
	}
	return &release.Trial{Task: task, Stop: stop}, nil
}
