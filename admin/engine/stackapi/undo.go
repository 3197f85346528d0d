package stackapi

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/swarmapi"
	"skep/admin/engine/swarmstate"
	"skep/admin/release"
	"skep/store"
	"skep/store/object"
)

// The leader rolls a failed release back, so that this also happens when the user's computer has gone.

// undo rolls a stack back after its release has failed. If it must not or cannot, it adds the reason to the release. A
// temporary error is returned instead, so the rollback is retried.
func (a *API) undo(ctx context.Context, s store.Proposer, r *object.Release) error {
	snap := s.Snapshot()
	// There is no user to ask, so we specify the target explicitly. That skips the check that rejects a doubtful one.
	target := release.Previous(snap.History(r.Stack), release.State{})
	if target == nil { // its user may only have to run a migration
		return keepFailed(ctx, s, r, "It stays in place, because no earlier release has worked")
	}
	if why := whyStays(r, target, snap.History(r.Stack)); why != "" {
		return keepFailed(ctx, s, r, "It is not rolled back, because "+why)
	}
	upgraded := a.upgradedDataStores(ctx, snap, r, release.Whole(target, snap.History(r.Stack)))
	// The other services could not work without it.
	if i := slices.IndexFunc(upgraded, func(name string) bool { return r.Step(name).Fails }); i >= 0 {
		return keepFailed(ctx, s, r, "It is not rolled back: "+whyUpgradeStays(upgraded[i], target))
	}
	// All or nothing: if the release has switched a volume, that is undone too.
	request := api.RollbackRequest{From: r.Number, To: target.Number, SwitchVolumes: true}
	author := asAuthorOrLeader(ctx, r, false) // each step of the target keeps its own restrictions
	_, err := retryStalePlans(func() (api.ReleaseReply, error) {
		return a.planRollback(author, r.Stack, request, upgraded)
	})
	isTemporary := ctx.Err() != nil || errdefs.IsUnavailable(err)
	if err == nil || isTemporary {
		return err
	}
	return keepFailed(ctx, s, r, "It is not rolled back: "+err.Error())
}

// asAuthorOrLeader is [asAuthor], but also works for a release that came through Docker's API, and so has no role.
func asAuthorOrLeader(ctx context.Context, r *object.Release, isRestricted bool) context.Context {
	if r.IsRecorded() {
		return admin.WithPrincipal(ctx, admin.Principal{Name: "the leader", Role: admin.Admin})
	}
	return asAuthor(ctx, r, isRestricted)
}

// whyStays returns why only a user may roll r back to target, or "".
func whyStays(r, target *object.Release, history []*object.Release) string {
	// A repeated deploy must not cause the rollback that the watch has left to a user.
	if r.Retry && !slices.ContainsFunc(r.Steps, func(step object.ReleaseStep) bool { return step.Changes() }) {
		return "it has changed nothing"
	}
	if stayed := release.StayedSince(target, history); stayed != nil {
		return fmt.Sprintf("that would also undo release %d, which may have changed the data", stayed.Number)
	}
	for _, step := range r.Steps {
		if step.Fails && step.Changes() && release.DeclinesRollback(&step) {
			return "the failure_action of " + step.Name + " is not rollback"
		}
	}
	return ""
}

// FirstReleasesStep keeps the swarm from rolling a service back to a version that has never worked. The user's next
// step, such as a migration, needs the newest spec.
func FirstReleasesStep() pipeline.Step {
	return pipeline.Step{For: pipeline.AutoRollback, Apply: func(_ context.Context, c *pipeline.Change, _ *store.Tx) error {
		history := c.State.History(c.Spec.Labels[api.StackLabel])
		isDeploying := len(history) > 0 && history[len(history)-1].Outcome == object.Deploying
		if isDeploying && release.HasNeverWorked(c.Spec.Name, history) {
			return errors.New("no earlier version of it has worked")
		}
		return nil
	}}
}

// keepFailed gives up the rollback of a failed release, and adds the reason to its error.
func keepFailed(ctx context.Context, s store.Proposer, r *object.Release, why string) error {
	return updateRelease(ctx, s, r, func(stored *object.Release) {
		stored.Atomic = false
		stored.Error += "\n" + why
	})
}

func whyUpgradeStays(service string, target *object.Release) string {
	return fmt.Sprintf("service %s keeps its new image, which may have begun to convert its data. If its log shows that it has not, run 'skep stack rollback %s %d'",
		service, target.Stack, target.Number)
}

// upgradedDataStores returns the data stores whose files a release may have converted since target.
func (a *API) upgradedDataStores(ctx context.Context, s *store.Snapshot, r, target *object.Release) []string {
	return slices.DeleteFunc(a.updatedDataStores(ctx, s, r), func(name string) bool {
		live, err := swarmstate.FindService(s, name)
		old := target.Step(name)
		return err != nil || old == nil || old.Spec == nil || !swarmapi.MayHaveConverted(s, live, old.Spec)
	})
}

// updatedDataStores returns the data stores with data that a release updates, or that an earlier one has left unproven.
func (a *API) updatedDataStores(ctx context.Context, s *store.Snapshot, r *object.Release) (names []string) {
	for _, step := range r.Steps {
		live, err := swarmstate.FindService(s, step.Name)
		mayChange := step.Spec != nil && step.Action != object.StepCreate && !step.Bystander
		if err != nil || !mayChange || object.IsJob(live.Spec.Mode) || len(swarmapi.DataPlaces(s, &live.Spec)) == 0 {
			continue
		}
		if swarmapi.ListenedAsDataStore(s, live) || a.Services.IsDataStore(ctx, object.ImageOf(&live.Spec.TaskTemplate), live.Auth) {
			names = append(names, step.Name)
		}
	}
	return names
}
