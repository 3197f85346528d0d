package stackapi

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/swarmapi"
	"skep/admin/engine/swarmstate"
	"skep/admin/release"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// This file stores a planned release in the history of its stack, where the leader finds it and carries it out. One
// transaction adds the release, ends the previous one if that is still deploying, and deletes expired releases.

// numberOf returns the number of a release, or 0 for nil.
func numberOf(r *object.Release) uint64 {
	if r == nil {
		return 0
	}
	return r.Number
}

func errOvertaken(stack string) error {
	return errkind.Errorf(errdefs.ErrConflict, "another release of stack %s came first: look at skep stack history %[1]s, and try again", stack)
}

// record stores a planned release for the leader. If the swarm cannot store it, or the leader would have nothing to
// do, the reply has the release in Run, and the client runs it.
func (a *API) record(ctx context.Context, plan swarmapi.CheckedPlan, decided *object.StackDecisions) (reply api.ReleaseReply, err error) {
	planned, caller := plan.Release, admin.Caller(ctx)
	planned.By, planned.Role = cmp.Or(caller.Name, caller.Role.String()), caller.Role.String()
	for i := range plan.Steps {
		plan.Steps[i].Body = nil // only the previews of older dashboards need the specs in the reply
	}
	err = a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		if numberOf(s.LastRelease(planned.Stack)) != numberOf(plan.State.LastRelease(planned.Stack)) {
			return errOvertaken(planned.Stack) // another release was stored since the plan was made
		}
		reply = api.ReleaseReply{Steps: plan.Steps, Notes: plan.Notes, Warnings: plan.Warnings}
		e := entry{s: s, tx: tx, r: object.Copy(planned), now: swarmstate.Stack(s, planned.Stack), history: s.History(planned.Stack)}
		e.renewLogins()
		level := e.level()
		if level < api.ReleaseLevel {
			reply.NotStored = whyNotStored(s)
		}
		if reply.NotStored != "" || a.Self == nil {
			reply.Run = forClient(planned)
			return nil
		}
		object.Lower(e.r, level)
		if decided != nil && level >= api.DecisionsLevel {
			putDecisions(tx, object.Copy(decided))
		}
		var leaderHasWork bool
		reply.Number, leaderHasWork = e.write()
		if !leaderHasWork {
			reply.Run = forClient(planned)
		}
		return nil
	})
	return reply, err
}

// forClient returns a release without its file and variables, which may be an admin's.
func forClient(planned *object.Release) *object.Release {
	r := *planned
	r.Compose, r.Variables = "", nil
	return &r
}

// entry writes a release into the history of its stack.
type entry struct {
	s  *store.Snapshot
	tx *store.Tx
	// r is the new release, and now the state of its stack in s.
	r   *object.Release
	now release.State
	// history has the stack's releases as the transaction leaves them, the oldest first.
	history []*object.Release
}

// service returns the service of a step, or nil.
func (e *entry) service(step *object.ReleaseStep) *object.Service {
	if live := e.now.Service(step.Name); live != nil {
		o, _ := e.s.Services.Get(live.ID)
		return o
	}
	return nil
}

// renewLogins stores the release's registry logins in the unchanged services, which get no request that would carry
// them. Some registries let a login expire within hours.
func (e *entry) renewLogins() {
	for i := range e.r.Steps {
		step := &e.r.Steps[i]
		if o := e.service(step); o != nil && step.Action == object.StepKeep && step.Auth != nil {
			store.SetAuth(e.tx, o, step.Auth)
		}
	}
}

// level returns the format level at which the release is stored. Once the swarm's level has risen, Skep cannot be
// downgraded, so a routine deploy of a running stack must not raise it. The deploy of a new stack may, as far as all
// nodes support it. So may an option that cannot work otherwise.
func (e *entry) level() object.Format {
	level := e.s.Cluster().Level()
	isNewStack := len(e.now.Services) == 0 && e.s.Cluster() != nil
	for _, higher := range []object.Format{api.ReleaseLevel, api.DecisionsLevel} {
		isTooOld := func(n swarm.Node) bool { return object.FormatOf(&n.Description) < higher }
		isSupported := len(e.s.Behind(higher)) == 0 && !slices.ContainsFunc(e.now.Nodes, isTooOld)
		if isNewStack && isSupported {
			level = max(level, higher)
		}
	}
	switch {
	case e.r.StopsJobs:
		return max(level, api.DecisionsLevel)
	case e.r.Atomic:
		return max(level, api.ReleaseLevel)
	}
	return level
}

// write stores the release, and returns its number, and whether the leader has anything to do for it.
func (e *entry) write() (number uint64, leaderHasWork bool) {
	last := e.s.LastRelease(e.r.Stack)
	// found records the services that were created or changed outside of a release, and is nil if there are
	// none. It enters the history before the new release, so that a rollback can return to them.
	found := release.AsFound(e.r.Stack, last, e.now)
	// From now on the release has the stack's Compose file, so a file that was kept separately is out of date.
	if o, hasFile := e.s.Stacks.Get(e.r.Stack); hasFile {
		e.tx.Delete(o)
	}
	e.keepLogins(e.r)
	if found == nil && release.Repeats(last, e.r) {
		hasChanges := slices.ContainsFunc(e.r.Steps, func(s object.ReleaseStep) bool { return s.Changes() })
		alreadyDone := last.Outcome == object.Succeeded && !hasChanges
		if last.Outcome == object.Deploying || alreadyDone {
			return last.Number, e.repeat(last)
		}
		e.r.Retry = true // a new attempt is a new release, so that the history keeps both outcomes
	}
	if last != nil && last.Outcome == object.Deploying {
		e.supersede(last)
	}
	if found != nil {
		found.Compose = e.s.StackFile(e.r.Stack)
		e.keepLogins(found)
		for i := range found.Steps {
			found.Steps[i].Restricted = e.service(&found.Steps[i]).Restricted
		}
		e.add(found)
	}
	e.add(e.r)
	e.tidy()
	return e.r.Number, true
}

// keepLogins copies each service's registry login into its step, unless the step has one. A later rollback needs the
// login if it has to create the service again.
func (e *entry) keepLogins(r *object.Release) {
	for i := range r.Steps {
		if step, o := &r.Steps[i], e.service(&r.Steps[i]); o != nil && step.Spec != nil && step.Auth == nil {
			step.Auth = o.Auth
		}
	}
}

// repeat merges a deploy into the last release, which has the same specs and is still deploying or has succeeded. The
// deploy gets no entry in the history, so that a command in a loop does not push out the releases that differ.
func (e *entry) repeat(last *object.Release) (leaderHasWork bool) {
	next := object.Copy(last)
	next.Compose, next.Variables = e.r.Compose, e.r.Variables
	if last.Outcome == object.Deploying {
		next.Atomic = last.Atomic || e.r.Atomic
		next.AtOnce = last.AtOnce || e.r.AtOnce
	}
	if !reflect.DeepEqual(next, last) {
		e.tx.Update(next)
	}
	return next.Outcome == object.Deploying
}

// supersede ends a release that is still deploying when the next one arrives. It counts as succeeded if
// all its steps are sent and its services run.
func (e *entry) supersede(last *object.Release) {
	ended := object.Copy(last)
	ended.Outcome = object.Superseded
	ended.Atomic = false
	ended.Begun = true
	ended.Ended = time.Now()
	ended.Error = "a later release has taken its place"
	if release.Works(last, e.now) {
		ended.Outcome, ended.Error = object.Succeeded, ""
	}
	e.tx.Update(ended)
	e.history[len(e.history)-1] = ended
}

// add gives r the next number, and appends it to the history.
func (e *entry) add(r *object.Release) {
	r.Number = 1
	if len(e.history) > 0 {
		r.Number += e.history[len(e.history)-1].Number
	}
	r.ID = object.ReleaseID(r.Stack, r.Number)
	e.tx.Create(r)
	e.history = append(e.history, r)
}

// tidy deletes the expired releases, and the unused secrets in which a client has uploaded files of the project (see
// [api.PartName]). Such a secret stays while a kept release, the present or previous spec of a service, or a live
// task refers to it. Deleting the others loses nothing, because the next deploy uploads the files that it needs.
func (e *entry) tidy() {
	needed := map[string]bool{}
	need := func(t swarm.TaskSpec) {
		for _, id := range object.PayloadIDs(t.ContainerSpec) {
			needed[id] = true
		}
	}
	expired := release.Expired(e.history)
	for _, r := range e.history {
		if slices.Contains(expired, r) {
			e.tx.Delete(r)
			continue
		}
		for _, spec := range r.Specs() {
			need(spec.TaskTemplate)
		}
	}
	for s := range e.s.Services.All() {
		need(s.Spec.TaskTemplate)
		need(cmp.Or(s.PreviousSpec, &s.Spec).TaskTemplate)
	}
	for _, t := range e.now.Tasks {
		if !object.Ended(t.Status.State) {
			need(t.Spec)
		}
	}
	for o := range e.s.Secrets.All() {
		if !needed[o.ID] && api.IsPartName(o.Spec.Name) && o.Spec.Labels[api.StackLabel] == e.r.Stack {
			e.tx.Unused(o) // the transaction fails if a service has begun to use it meanwhile
			e.tx.Delete(o)
		}
	}
}
