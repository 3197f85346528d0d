package release

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/object"
)

// The swarm keeps the last releases of each stack, so that a user can roll back. This file chooses the target of a
// rollback, and decides which releases expire. Every history has its oldest release first.

// Kept is how many releases of a stack the swarm keeps.
const Kept = 10

// LastOfFile returns the newest release that is not merely recorded, and so has its services from its file. If none is
// kept, it returns the oldest, and nil for an empty history.
func LastOfFile(history []*object.Release) (last *object.Release) {
	for _, r := range history {
		if last == nil || !r.IsRecorded() {
			last = r
		}
	}
	return last
}

// Repeats reports whether a planned release wants the same services as the last one, which may be nil.
func Repeats(last, next *object.Release) bool {
	if last == nil || len(last.Specs()) != len(next.Specs()) {
		return false
	}
	return !slices.ContainsFunc(next.Steps, func(step object.ReleaseStep) bool {
		lastStep := last.Step(step.Name)
		if step.Spec == nil {
			// A service that was created by hand is in no file, so it makes no difference.
			return cmp.Or(lastStep, &object.ReleaseStep{Action: object.StepLeave}).Action != step.Action
		}
		hadSpec := lastStep != nil && lastStep.Spec != nil
		return !hadSpec || !same(*lastStep.Spec, *step.Spec)
	})
}

// Joins reports whether a release that [Repeats] the last one has nothing to add to it.
func Joins(last, next *object.Release) bool {
	goesElsewhere := next.IsRollback() && next.Origin != cmp.Or(last.Origin, last.Number)
	switch {
	case last.IsRecorded(), goesElsewhere:
		return false
	case last.Outcome == object.Succeeded:
		return allSent(next)
	case last.Outcome != object.Deploying, next.StopsJobs:
		return false
	}
	// A service may have been scaled, or its update paused, since the last release has sent it.
	sendsAgain := func(step object.ReleaseStep) bool { return step.Changes() && !last.Step(step.Name).Unsent() }
	return last.IsRollback() == next.IsRollback() && !slices.ContainsFunc(next.Steps, sendsAgain)
}

// Previous returns the release that a rollback returns to by default: the last good one with other services than the
// present one. It is nil if there is none.
func Previous(history []*object.Release, now State) *object.Release {
	now.History = history
	target, _ := RollbackTarget(now)
	return target
}

// RollbackTarget is [Previous], and also says why the swarm cannot be sure that target is the last good deploy. If it is
// sure, doubt is empty.
func RollbackTarget(now State) (target *object.Release, doubt string) {
	if len(now.History) == 0 {
		return nil, ""
	}
	present := now.History[len(now.History)-1]
	isUnfinishedRollback := present.IsRollback() && present.Outcome != object.Succeeded
	var origin uint64
	switch {
	case len(now.unrecorded(present)) > 0:
		target = lastGood(now.History)
	case isUnfinishedRollback:
		target = aimOf(present, now.History)
	case present.Outcome == object.Failed:
		target = lastGood(now.History)
	default:
		target, origin = now.stepBack(present)
	}
	switch {
	case target == nil:
		return nil, ""
	case present.IsRollback() && Lingers(present, now):
		doubt = fmt.Sprintf("the last rollback has failed, and release %d may not be a good one", target.Number)
	case present.Outcome == object.Succeeded && now.skipsExpired(target, origin):
		doubt = fmt.Sprintf("releases between %d and %d are no longer in the history", target.Number, origin)
	case !isUnfinishedRollback: // otherwise the user has chosen the target already
		doubt = whyNotGood(target)
	}
	return target, cmp.Or(now.missingVersions(present), doubt)
}

func lastGood(history []*object.Release) *object.Release {
	for _, r := range slices.Backward(history) {
		if r.Outcome == object.Succeeded {
			return r
		}
	}
	return nil
}

// stepBack returns the last good release before the present services, or nil. A rollback counts as the release that it
// has returned to, also once a deploy has repeated it: the next one must not go forward to what the user has left.
// origin is the number of that release, or 0 if no rollback has brought the present services.
func (s State) stepBack(present *object.Release) (target *object.Release, origin uint64) {
	origin = present.Origin
	newest := present.Number // that can be the target
	for _, r := range slices.Backward(s.History) {
		if r.Number >= cmp.Or(origin, present.Number) {
			continue
		}
		isSame := s.sameDeploy(r, present)
		switch {
		case isSame && hasReturned(r):
			origin = r.Origin
		case isSame:
			// A rollback that got half way has still to reach its aim. If the release before it is the same too,
			// it got nowhere, and has left nothing.
			newest = cmp.Or(r.Origin, r.Number)
		case r.Outcome == object.Succeeded && r.Number <= newest:
			return r, origin
		}
	}
	return nil, origin
}

// hasReturned reports whether a release is a rollback that has brought back all specs of its origin. A record of what
// a failed rollback has left has that origin too.
func hasReturned(r *object.Release) bool {
	return r.IsRollback() && r.Outcome == object.Succeeded && !r.IsRecorded()
}

// aimOf returns a release with the specs that a rollback is to bring back, or nil.
func aimOf(rollback *object.Release, history []*object.Release) *object.Release {
	for _, r := range slices.Backward(history) {
		hasReturnedThere := r.Origin == rollback.Origin && hasReturned(r)
		if r.Number == rollback.Origin || hasReturnedThere {
			return r
		}
	}
	return nil
}

// sameDeploy reports whether a rollback from one release to the other would change nothing.
func (s State) sameDeploy(target, present *object.Release) bool {
	differs := func(spec *swarm.ServiceSpec) bool {
		if specIn(target, spec.Name) == nil {
			return true
		}
		old, now := s.restored(target, spec.Name), s.restored(present, spec.Name)
		return !same(withoutOldPages(old, now.Labels), now)
	}
	isPruned := func(step object.ReleaseStep) bool { // a service that ran on beside the file of the target
		later := present.Step(step.Name)
		removedLater := later != nil && later.Action == object.StepRemove
		return step.Action == object.StepLeave && removedLater
	}
	sameServices := len(target.Specs()) == len(present.Specs()) && !slices.ContainsFunc(target.Steps, isPruned)
	return sameServices && !slices.ContainsFunc(present.Specs(), differs)
}

// missingVersions names a service that has run versions since the present release that no release has recorded, or returns "".
func (s State) missingVersions(present *object.Release) string {
	for _, live := range s.unrecorded(present) {
		// Only the spec before the present one is known. If that is the release's, nothing has run in between.
		if live.PreviousSpec == nil || !sameCode(*live.PreviousSpec, *specIn(present, live.Spec.Name)) {
			return fmt.Sprintf("service %s was changed more than once since release %d, and those versions are not in the history ('skep service rollback %[1]s' undoes the last change)",
				live.Spec.Name, present.Number)
		}
	}
	return ""
}

// whyNotGood names a service that failed after its release had succeeded, or returns "".
func whyNotGood(r *object.Release) string {
	for _, step := range judged(r) {
		if step.Fails {
			return fmt.Sprintf("service %s was crashing at the end of release %d", step.Name, r.Number)
		}
	}
	return ""
}

// skipsExpired reports whether the way back from a rollback's origin leads past expired releases, to a deploy that
// [Expired] has spared for an earlier rollback.
func (s State) skipsExpired(target *object.Release, origin uint64) bool {
	i := slices.Index(s.History, target)
	if isSpared := i < len(s.History)-Kept; !isSpared {
		return false
	}
	missing := target.Number + 1
	for _, r := range s.History[i+1:] {
		if r.Number == missing {
			missing++
		}
	}
	returnedThere := func(r *object.Release) bool { return r.IsRollback() && slices.Contains(s.deploysOf(r), target) }
	return missing < origin && slices.ContainsFunc(s.History, returnedThere)
}

// deploysOf returns the deploy of each service of a release, or nil for one that is unknown.
func (s State) deploysOf(r *object.Release) (deploys []*object.Release) {
	for _, spec := range r.Specs() {
		deploys = append(deploys, s.deployOf(r, spec.Name))
	}
	return deploys
}

// Whole returns a copy of r with specs for the services that r left running although its file lacked them.
// Each gets its step from the newest earlier release that has a spec for it, if there is one.
func Whole(r *object.Release, history []*object.Release) *object.Release {
	whole := *r
	whole.Steps = slices.Clone(r.Steps)
	for i, step := range r.Steps {
		for _, earlier := range history {
			old := earlier.Step(step.Name)
			hasSpec := old != nil && old.Spec != nil
			isLeftOut := step.Action == object.StepLeave
			hasEarlierSpec := hasSpec && earlier.Number < r.Number
			if isLeftOut && hasEarlierSpec {
				whole.Steps[i] = *old
			}
		}
	}
	return &whole
}

// Expired returns the releases to delete so that [Kept] remain. Failed retries go first, so that a deploy or rollback that is
// repeated in a loop does not push out the releases that differ. Then the oldest go. The default target of a rollback
// never expires, however many releases have failed since. Nor does a deploy to which a kept release has returned: only
// it tells the file's replicas and secrets from what users had changed by the time of that rollback.
func Expired(history []*object.Release) []*object.Release {
	if len(history) <= Kept {
		return nil
	}
	rollbackTarget := Previous(history, State{})
	var failedRetries, others []*object.Release
	for i, r := range history {
		isFailedRetry := r.Retry && r.Outcome == object.Failed
		isNewest := i == len(history)-1
		if isFailedRetry && !isNewest || isEarlierAttempt(r, history[i+1:]) {
			failedRetries = append(failedRetries, r)
		} else {
			others = append(others, r)
		}
	}
	old := slices.Concat(failedRetries, others)[:len(history)-Kept]
	needed := []*object.Release{rollbackTarget}
	for _, r := range history {
		if r == rollbackTarget || !slices.Contains(old, r) {
			needed = append(needed, State{History: history}.deploysOf(r)...)
		}
	}
	return slices.DeleteFunc(old, func(r *object.Release) bool { return slices.Contains(needed, r) })
}

// isEarlierAttempt reports whether r belongs to a failed rollback that was typed again. Each attempt takes two releases: the
// rollback, and the record of what it left running. later are the releases after r.
func isEarlierAttempt(r *object.Release, later []*object.Release) bool {
	isAttempt := r.IsRollback() && !hasReturned(r)
	return isAttempt && len(later) >= 2 && later[0].Origin == r.Origin && later[1].Origin == r.Origin
}

// View returns a release as clients see it, without its specs, credentials and variables.
func View(r *object.Release) api.Release {
	view := api.Release{
		Number: r.Number, By: r.By, Created: r.CreatedAt, Origin: r.Origin, Mounts: r.Mounts, Warnings: r.Warnings,
		Commit: r.Commit, Withheld: r.Withheld, Recorded: r.IsRecorded(),
		Atomic: r.Atomic, Begun: r.Begun, Outcome: r.Outcome, Error: r.Error, Ended: r.Ended,
	}
	for _, step := range r.Steps {
		s := api.ReleaseService{Name: step.Name, Action: step.Action, Sent: step.Sent, State: step.State, Fails: step.Fails, Task: step.Task, Routine: step.Routine}
		if step.Spec != nil {
			s.Image = imageOf(step.Spec)
		}
		if step.Action != object.StepLeave {
			view.Services = append(view.Services, s)
		}
	}
	return view
}
