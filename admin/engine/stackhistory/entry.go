// Package stackhistory writes the history of a stack, the list of releases that a rollback can return to.
//
// [Store] adds the release of a deploy or a rollback, and [Record] adds one for a change that was made through Docker's
// API. In both cases a single transaction adds the new release, gives the previous one its final outcome, and deletes
// the expired ones. [Sweep] deletes the history of a removed stack. This package only writes to the store; the logic is
// in package release.
package stackhistory

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/stackstate"
	"skep/admin/release"
	"skep/store"
	"skep/store/object"
)

// uploadGrace is how long files that a client has uploaded are kept although no release refers to them yet.
const uploadGrace = time.Hour

// Stored is the result of [Store].
type Stored struct {
	Number uint64
	// LeaderHasWork is false if the deploy repeats one that has succeeded, so that there is nothing to run.
	LeaderHasWork bool
}

// Store adds a planned release to the history of its stack, where the leader finds it.
func Store(tx *store.Tx, planned *object.Release) Stored {
	e := newEntry(tx, planned.Stack)
	e.r = object.Copy(planned)
	e.renewLogins()
	number, hasWork := e.write()
	return Stored{Number: number, LeaderHasWork: hasWork}
}

func newEntry(tx *store.Tx, stack string) *entry {
	s := tx.Base()
	return &entry{s: s, tx: tx, now: stackstate.Stack(s, stack), history: s.History(stack)}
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

// write stores the release, and returns its number, and whether the leader has anything to do for it.
func (e *entry) write() (number uint64, leaderHasWork bool) {
	last := e.s.LastRelease(e.r.Stack)
	found := release.AsFound(last, e.r, e.now, time.Now())
	// From now on the release has the stack's Compose file, so a file that was kept separately is out of date.
	if o, hasFile := e.s.Stacks.Get(e.r.Stack); hasFile {
		e.tx.Delete(o)
	}
	e.keepLogins(e.r)
	if found == nil && release.Repeats(last, e.r) {
		if release.CanMerge(last, e.r) {
			return last.Number, e.repeat(last)
		}
		e.r.Retry = last.Outcome != object.Succeeded // a new attempt is a new release, so that the history keeps both outcomes
	}
	e.addAfter(last, found)
	return e.r.Number, true
}

// addAfter gives the last release its final outcome, and then adds found (see [release.AsFound]) and the new release.
// last and found may be nil.
func (e *entry) addAfter(last, found *object.Release) {
	if last != nil {
		closed := release.Finalized(last, e.now, time.Now())
		if !reflect.DeepEqual(closed, last) {
			e.tx.Update(closed)
			e.history[len(e.history)-1] = closed
		}
	}
	if found != nil {
		e.complete(found)
		e.add(found)
	}
	e.add(e.r)
	e.tidy()
}

// complete adds to a recorded release what a rollback to it needs: the Compose file, and each service's registry login
// and restrictions.
func (e *entry) complete(r *object.Release) {
	r.Compose = e.s.StackFile(r.Stack)
	e.keepLogins(r)
	for i := range r.Steps {
		if o := e.service(&r.Steps[i]); o != nil {
			r.Steps[i].Restricted = o.Restricted
		}
	}
}

// keepLogins copies each service's registry login into its step, unless the step has one. A later rollback needs the
// login if it has to create the service again.
func (e *entry) keepLogins(r *object.Release) {
	for i := range r.Steps {
		step := &r.Steps[i]
		if o := e.service(step); o != nil && step.Spec != nil && step.Auth == nil {
			step.Auth = o.Auth
		}
	}
}

// repeat merges a deploy into the last release, which has the same specs and is still deploying or has succeeded. The
// deploy gets no entry in the history, so that a command in a loop does not push out the releases that differ.
func (e *entry) repeat(last *object.Release) (leaderHasWork bool) {
	next := object.Copy(last)
	next.Compose, next.Variables = e.r.Compose, e.r.Variables
	next.Withheld = e.r.Withheld
	if last.Outcome == object.Deploying {
		next.Atomic = last.Atomic || e.r.Atomic
		next.AtOnce = last.AtOnce || e.r.AtOnce
	}
	if !reflect.DeepEqual(next, last) {
		e.tx.Update(next)
	}
	return next.Outcome == object.Deploying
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
	var ofExpired []string
	expired := release.Expired(e.history)
	for _, r := range e.history {
		if slices.Contains(expired, r) {
			e.tx.Delete(r)
			for _, spec := range r.Specs() {
				ofExpired = append(ofExpired, object.PayloadIDs(spec.TaskTemplate.ContainerSpec)...)
			}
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
		isPart := api.IsPartName(o.Spec.Name) && o.Spec.Labels[api.StackLabel] == e.r.Stack
		// Another deploy may have uploaded it, and be about to submit its release.
		isAwaited := time.Since(o.CreatedAt) < uploadGrace && !slices.Contains(ofExpired, o.ID)
		if isPart && !needed[o.ID] && !isAwaited {
			e.tx.Unused(o) // the transaction fails if a service has begun to use it meanwhile
			e.tx.Delete(o)
		}
	}
}
