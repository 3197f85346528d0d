package stackapi

import (
	"context"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/stackstate"
	"skep/admin/engine/swarmapi"
	"skep/admin/engine/swarmstate"
	"skep/admin/release"
	"skep/store"
	"skep/store/labelspec"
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
			state, seen = watchedState(snap, r.Stack), snap.Index
			return state, nil
		},
		Try: func(ctx context.Context, old *object.ReleaseStep) (*release.Trial, error) {
			trial, err := a.try(ctx, s, old)
			if err != nil {
				a.State.Logger.WarnContext(ctx, "cannot start the old version of a failing service", "service", old.Name, "err", err)
			}
			return trial, err
		},
		Restart: func(ctx context.Context, step *object.ReleaseStep, now release.State) error {
			a.State.Logger.WarnContext(ctx, "restarting a service that responds with errors, because a new task of it works", "service", step.Name)
			live := object.Copy(*now.Service(step.Name))
			live.Spec.TaskTemplate.ForceUpdate++
			restart := &object.ReleaseStep{Name: step.Name, Action: object.StepUpdate, Spec: &live.Spec, Skips: true}
			return a.send(asAuthorOrLeader(ctx, r, step.Restricted), r, restart, release.State{Services: []swarm.Service{live}})
		},
	}
	result := object.Copy(r)
	alsoBad, err := watcher.Watch(ctx, result)
	if err != nil {
		return err
	}
	if err = a.markFailed(ctx, alsoBad, result.Error); err != nil { // first, so that none becomes the rollback's target
		return err
	}
	return updateRelease(ctx, s, r, func(stored *object.Release) {
		stored.Steps = slices.Clone(result.Steps)
		stored.Outcome, stored.Error, stored.Ended, stored.Atomic = result.Outcome, result.Error, result.Ended, result.Atomic
	})
}

// watchedState returns a stack, with the data stores of other stacks that share a network with it.
func watchedState(s *store.Snapshot, stack string) release.State {
	state := stackstate.Stack(s, stack)
	networks := map[string]bool{}
	for i := range state.Services {
		spec := &state.Services[i].Spec
		for _, n := range spec.TaskTemplate.Networks {
			networks[n.Target] = true
		}
		if len(swarmapi.DataPlaces(s, spec)) > 0 {
			state.Writers = append(state.Writers, spec.Name)
		}
	}
	isShared := func(n swarm.NetworkAttachmentConfig) bool {
		network, ok := s.Networks.Get(n.Target)
		return ok && networks[network.Spec.Name]
	}
	for o := range s.Services.All() {
		isNeighbour := o.Spec.Labels[api.StackLabel] != stack && slices.ContainsFunc(o.Spec.TaskTemplate.Networks, isShared)
		if !isNeighbour || labelspec.IsRun(o.Spec.Annotations) || !swarmapi.ListenedAsDataStore(s, o) {
			continue
		}
		state.Services, state.Writers = append(state.Services, o.Service), append(state.Writers, o.Spec.Name)
		for t := range s.Tasks.By(store.ByService, o.ID) {
			state.Tasks = append(state.Tasks, stackstate.Task(s, t, map[string]bool{}))
		}
	}
	return state
}

func (a *API) markFailed(ctx context.Context, releases []*object.Release, why string) error {
	if len(releases) == 0 {
		return nil
	}
	return a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		for _, r := range releases {
			if stored, ok := s.Releases.Get(r.ID); ok {
				failed := object.Copy(stored)
				failed.Outcome, failed.Error = object.Failed, why
				tx.Update(failed)
			}
		}
		return nil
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
