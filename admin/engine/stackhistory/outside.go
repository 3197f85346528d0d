package stackhistory

import (
	"cmp"
	"context"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/swarmstate"
	"skep/admin/release"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// The rules of a stack hold for every client. The handlers of Docker's API call these functions for each change of a
// service or a secret. They do nothing for a stack without releases, or for a request that is a release's own step.

// lastFor returns the last release of a spec's stack, or nil if the request needs no attention.
func lastFor(ctx context.Context, s *store.Snapshot, spec *swarm.ServiceSpec) *object.Release {
	stack := spec.Labels[api.StackLabel]
	if ofRelease, _ := release.IsSent(ctx); ofRelease || stack == "" {
		return nil
	}
	return s.LastRelease(stack)
}

// Admit gives the new spec of a service its stack's defaults for updates. It refuses a spec that would cut the service's
// migration, unless that is what the user asks for, by --force or by scaling. replacesTasks says whether the spec
// changes what the tasks run.
func Admit(ctx context.Context, s *store.Snapshot, spec *swarm.ServiceSpec, replacesTasks bool) error {
	last := lastFor(ctx, s, spec)
	if last == nil {
		return nil
	}
	now := swarmstate.Stack(s, last.Stack)
	release.KeepSafeUpdates(last, now, spec)
	live := now.Service(spec.Name)
	if live == nil || !now.Migrates(live) {
		return nil
	}
	cuts := replacesTasks || live.JobStatus != nil // every update runs a job again
	isMeant := spec.TaskTemplate.ForceUpdate > live.Spec.TaskTemplate.ForceUpdate || len(api.DiffSpecs(live.Spec.Mode, spec.Mode)) > 0
	if cuts && !isMeant {
		return errkind.Errorf(errdefs.ErrConflict, "service %s is running a migration, which this update would stop halfway: "+
			"try again when it has ended, use skep stack deploy, which waits for it, or stop it with service update --force", spec.Name)
	}
	return nil
}

// Record adds a release to a transaction that gives service o other code. isRollback is set for "service rollback".
func Record(ctx context.Context, tx *store.Tx, o *object.Service, isRollback bool) {
	last := lastFor(ctx, tx.Base(), &o.Spec)
	if last == nil {
		return
	}
	e, caller := newEntry(tx, last.Stack), admin.Caller(ctx)
	e.r = release.Record(last, e.now, swarmstate.NameNetworks(e.s, o.Spec), cmp.Or(caller.Name, caller.Role.String()))
	if e.r == nil {
		return
	}
	e.complete(e.r)
	step := e.r.Step(o.Spec.Name)
	step.Auth, step.Restricted = o.Auth, o.Restricted
	e.r.Origin = 0
	// The next rollback must go further back, and not to the release that the user has just left.
	if previous := release.Previous(e.history, e.now); isRollback && release.Repeats(previous, e.r) {
		e.r.Origin = cmp.Or(previous.Origin, previous.Number)
	}
	if e.r.Number == last.Number {
		tx.Update(e.r)
		return
	}
	e.addAfter(last, release.AsFound(last, e.r, e.now, time.Now()))
}

// Rotate gives all releases the version id of a secret, so that no rollback brings back the data that "secret update"
// has replaced. Each release has its own transaction, because together they may be too large for one.
func Rotate(ctx context.Context, state *swarmstate.State, id string) error {
	for isDone := false; !isDone; {
		err := state.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
			isDone = true
			secret, ok := s.Secrets.Get(id)
			if !ok {
				return nil
			}
			for r := range s.Releases.All() {
				if changed := release.WithSecret(r, secret.Spec.Name, id); changed != nil {
					tx.There(secret)
					tx.Update(changed)
					isDone = false
					break
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
