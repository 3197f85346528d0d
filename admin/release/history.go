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
//
// A release is one deploy or rollback, and a good one has succeeded. The Origin of a rollback is the number of the
// release that first had its specs. A recorded release describes a change that was made through Docker's API
// (recorded.go).

// Kept is how many releases of a stack the swarm keeps.
const Kept = 10

// LastOfFile returns the newest release that is not a recorded one, so its services come from its Compose file. If all
// releases are recorded ones, it returns the oldest. It returns nil for an empty history.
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
		return !hadSpec || !sameSpec(*lastStep.Spec, *step.Spec)
	})
}

// CanMerge reports whether next, which [Repeats] the last release, can be merged into it instead of becoming a new
// release. For that, last must have succeeded or still be deploying, and next must need no request beyond those that
// last has yet to send.
func CanMerge(last, next *object.Release) bool {
	hasOtherOrigin := next.IsRollback() && next.Origin != cmp.Or(last.Origin, last.Number)
	switch {
	case last.IsRecorded(), hasOtherOrigin:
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

// RollbackTarget returns the same release as [Previous]. If that may not be the last good deploy, doubt gives the
// reason, and the user should choose a release explicitly.
func RollbackTarget(now State) (target *object.Release, doubt string) {
	if len(now.History) == 0 {
		return nil, ""
	}
	present := now.History[len(now.History)-1]
	isUnfinishedRollback := present.IsRollback() && present.Outcome != object.Succeeded
	var origin uint64
	switch {
	case len(now.unrecorded(present)) > 0:
		// The services were changed after the present release, so that release may itself be the target.
		target = lastGood(now.History)
	case isUnfinishedRollback:
		// Retry that rollback instead of going further back.
		target = intendedTarget(present, now.History)
	case present.Outcome == object.Failed:
		target = lastGood(now.History)
	default:
		target, origin = now.previousGood(present)
	}
	switch {
	case target == nil:
		return nil, ""
	case present.IsRollback() && Lingers(present, now):
		doubt = fmt.Sprintf("the last rollback has failed, and release %d might not work either", target.Number)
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

// previousGood returns the last good release whose services differ from the present ones, or nil.
//
// A rollback takes the position of the release that it returned to. For example, after deploys 1, 2 and 3 and a
// rollback to 2, the next rollback must go to 1, and not forward to 3, which the user has just abandoned. This also
// holds if a deploy has since repeated the rollback's specs. origin is the number of the release that was returned to,
// or 0 if the present services do not come from a rollback.
func (s State) previousGood(present *object.Release) (target *object.Release, origin uint64) {
	origin = present.Origin
	newest := present.Number // the highest number that the target may have
	for _, r := range slices.Backward(s.History) {
		if r.Number >= cmp.Or(origin, present.Number) {
			continue
		}
		isSame := s.sameDeploy(r, present)
		switch {
		case isSame && isCompletedRollback(r):
			origin = r.Origin
		case isSame:
			// r has the same specs as the present release. If r is an unfinished rollback, its origin has not been
			// reached yet, and so is still a valid target. If the release before r has the same specs too, the rollback
			// changed nothing, and the next iteration resets the limit.
			newest = cmp.Or(r.Origin, r.Number)
		case r.Outcome == object.Succeeded && r.Number <= newest:
			return r, origin
		}
	}
	return nil, origin
}

// isCompletedRollback reports whether a release is a rollback that has restored all specs of its origin. Recorded
// releases are excluded, because the record of what a failed rollback left running also has an origin.
func isCompletedRollback(r *object.Release) bool {
	return r.IsRollback() && r.Outcome == object.Succeeded && !r.IsRecorded()
}

// intendedTarget returns a release with the specs that a rollback was meant to restore, or nil if none is kept.
func intendedTarget(rollback *object.Release, history []*object.Release) *object.Release {
	for _, r := range slices.Backward(history) {
		hasReturnedThere := r.Origin == rollback.Origin && isCompletedRollback(r)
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
		return !sameSpec(withoutOldPages(old, now.Labels), now)
	}
	isPruned := func(step object.ReleaseStep) bool { // it ran at the target's time without being in its file, and was removed since
		later := present.Step(step.Name)
		removedLater := later != nil && later.Action == object.StepRemove
		return step.Action == object.StepLeave && removedLater
	}
	sameServices := len(target.Specs()) == len(present.Specs()) && !slices.ContainsFunc(target.Steps, isPruned)
	return sameServices && !slices.ContainsFunc(present.Specs(), differs)
}

// missingVersions checks whether a service has run versions since the present release that are in no release, so that a
// rollback would skip them. It returns a message that names the service, or "".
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
	for _, step := range decidingSteps(r) {
		if step.Fails {
			return fmt.Sprintf("service %s was crashing at the end of release %d", step.Name, r.Number)
		}
	}
	return ""
}

// skipsExpired reports whether releases between target and origin have expired, and target is only still there because
// [Expired] kept it for an earlier rollback. target is then not the release just before origin, which the user expects.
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

// deploysOf calls [State.deployOf] for each service of a release. An element is nil if that deploy is unknown.
func (s State) deploysOf(r *object.Release) (deploys []*object.Release) {
	for _, spec := range r.Specs() {
		deploys = append(deploys, s.deployOf(r, spec.Name))
	}
	return deploys
}

// Whole returns a copy of r that also has specs for the services which kept running although they were not in r's
// Compose file. Each of them gets its step from the newest earlier release that has a spec for it, if there is one.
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

// Expired returns the releases to delete so that about [Kept] remain. Failed retries are deleted first, so that a
// deploy or rollback that is repeated in a loop does not push out the releases that differ. The oldest are deleted
// next.
//
// Two kinds of releases never expire. One is the default target of a rollback, however many releases have failed since.
// The other is a deploy to which a kept release has rolled back: only that deploy shows which replicas and secrets came
// from the Compose file, and which a user had changed by the time of the rollback.
func Expired(history []*object.Release) []*object.Release {
	if len(history) <= Kept {
		return nil
	}
	rollbackTarget := Previous(history, State{})
	var failedRetries, others []*object.Release
	for i, r := range history {
		isFailedRetry := r.Retry && r.Outcome == object.Failed
		isNewest := i == len(history)-1
		isOldFailedRetry := isFailedRetry && !isNewest
		if isOldFailedRetry || isEarlierAttempt(r, history[i+1:]) {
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

// isEarlierAttempt reports whether r belongs to a failed rollback that the user has retried. Each attempt adds two
// releases: the rollback, and the record of what it left running. later are the releases after r.
func isEarlierAttempt(r *object.Release, later []*object.Release) bool {
	isAttempt := r.IsRollback() && !isCompletedRollback(r)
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

// AddWaits adds to the view of a stack's last release what that is waiting for now.
func AddWaits(view *api.Release, r *object.Release, now State) {
	if r.Outcome != object.Deploying {
		return
	}
	view.Serves = !r.IsRollback() // after a failed release, that would read like its success
	for i := range view.Services {
		s := &view.Services[i]
		step := r.Step(s.Name)
		isJudged := step.Spec != nil && !step.Bystander
		isWaiting := step.Unsent() || isJudged && now.statusOf(r, step).condition != settled
		s.Waits = isWaiting && s.State != ""
		view.Serves = view.Serves && !isWaiting
	}
}
