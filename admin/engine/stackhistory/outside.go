package stackhistory

import (
	"cmp"
	"context"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/stackstate"
	"skep/admin/engine/swarmstate"
	"skep/admin/release"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/warning"
)

// A stack's services can also be changed outside a release, with "docker stack deploy" or "docker service update". Such
// a change must not interrupt a migration or race with a running release, and must appear in the history. The functions
// in this file do nothing for a stack without releases.

// Step admits and records the changes of a stack's services that come from outside a release.
func Step() pipeline.Step {
	return pipeline.Step{
		For: pipeline.Request | pipeline.Rollback,
		Check: func(_ context.Context, c *pipeline.Change) (err error) {
			switch {
			case c.Old == nil:
			case c.Is(pipeline.Rollback): // it restores the spec as it was, without the stack's defaults
				_, err = admit(c.State, object.Copy(c.Spec), c.ReplacesTasks())
			default:
				var warnings warning.List
				warnings, err = admit(c.State, c.Spec, c.ReplacesTasks())
				c.Warnings = append(c.Warnings, warnings...)
			}
			return err
		},
		Apply: func(ctx context.Context, c *pipeline.Change, tx *store.Tx) error {
			record(ctx, tx, c.New, c.Is(pipeline.Rollback))
			return nil
		},
	}
}

// lastFor returns the last release of a spec's stack. It returns nil if the service is in no stack, or the stack has no
// releases.
func lastFor(s *store.Snapshot, spec *swarm.ServiceSpec) *object.Release {
	stack := spec.Labels[api.StackLabel]
	if stack == "" {
		return nil
	}
	return s.LastRelease(stack)
}

// admit checks the new spec of a service, adds its stack's update defaults to it, and returns warnings. It rejects a
// spec that would interrupt the service's migration, or a deploy that a running release is about to overwrite.
// replacesTasks says whether the spec changes what the tasks run.
func admit(s *store.Snapshot, spec *swarm.ServiceSpec, replacesTasks bool) (warnings warning.List, _ error) {
	last := lastFor(s, spec)
	if last == nil {
		return nil, nil
	}
	now := stackstate.Stack(s, last.Stack)
	release.KeepSafeUpdates(last, now, spec)
	switch live := now.Service(spec.Name); {
	case live == nil: // a new service conflicts with nothing
	case now.Migrates(live) && interruptsByAccident(live, spec, replacesTasks):
		return nil, errkind.Errorf(errdefs.ErrConflict, "service %s is running a migration, which this change would interrupt: try again when it has finished. "+
			"'skep stack deploy' and 'skep stack rollback' wait for the migration, or stop it if you add --stop-jobs", spec.Name)
	case !now.IsPending(last, spec.Name): // no release is about to change the service
	case now.IsDeploy(last, swarmstate.NameNetworks(s, *spec)):
		return nil, errkind.Errorf(errdefs.ErrConflict, "release %d of stack %s is about to change service %s: try again when the release has finished, "+
			"or make the change in the Compose file and run 'skep stack deploy'", last.Number, last.Stack, spec.Name)
	case !last.IsRollback() && !replacesTasks:
		return warning.List{warning.New(warning.ReleasePending, spec.Name,
			"release %d is about to reset service %s to match the Compose file, so repeat this change when the release has finished", last.Number, spec.Name)}, nil
	}
	return nil, nil
}

// interruptsByAccident reports whether a spec would stop a service's migration although the user may not intend that.
// Any update restarts a job, but only with --force or by scaling does the user ask for it.
func interruptsByAccident(live *swarm.Service, spec *swarm.ServiceSpec, replacesTasks bool) bool {
	if live.JobStatus == nil {
		return replacesTasks
	}
	isForced := spec.TaskTemplate.ForceUpdate > live.Spec.TaskTemplate.ForceUpdate
	return !isForced && len(api.DiffSpecs(live.Spec.Mode, spec.Mode)) == 0
}

// record adds a release to the transaction that creates or updates service o, if that change is a deploy (see
// [release.Record]). isRollback is set for "service rollback".
func record(ctx context.Context, tx *store.Tx, o *object.Service, isRollback bool) {
	last := lastFor(tx.Base(), &o.Spec)
	if last == nil {
		return
	}
	e := newEntry(tx, last.Stack)
	caller := admin.Caller(ctx)
	e.r = release.Record(last, e.now, swarmstate.NameNetworks(e.s, o.Spec), cmp.Or(caller.Name, caller.Role.String()))
	if e.r == nil {
		return
	}
	if e.r.IsRecorded() {
		e.complete(e.r)
		e.r.Origin = 0
		// The next rollback must go further back, and not to the release that the user has just abandoned.
		if previous := release.Previous(e.history, e.now); isRollback && release.Repeats(previous, e.r) {
			e.r.Origin = cmp.Or(previous.Origin, previous.Number)
		}
	}
	step := e.r.Step(o.Spec.Name)
	step.Auth, step.Restricted = o.Auth, o.Restricted
	if e.r.Number == last.Number { // the change was added to the release that is deploying
		tx.Update(e.r)
		return
	}
	e.addAfter(last, release.AsFound(last, e.r, e.now, time.Now()))
}

// Rotate makes all releases use version id of a secret, so that no rollback brings back the data that "secret update"
// has replaced. Each release is updated in its own transaction, because together they may be too large for one.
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
