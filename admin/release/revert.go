package release

import (
	"fmt"
	"slices"
	"strings"

	"skep/store/object"
)

// A rollback must not make things worse. The old version of a service may be unable to start, for example a database
// whose files the newer version has converted. This file reverts the rollback for such a service: the service returns
// to the spec that it ran before the rollback.
//
// A rollback is a release, with one step (request) for each service. Reverting rewrites the steps of that same release,
// and the [Runner] then sends them like any others.

// revertFailedSteps replaces the step of each service that fails in a rollback with one that restores the spec from
// before the rollback. It reports whether it replaced any. The release then continues until those services run, and
// finally fails with the error that is stored here.
func (s State) revertFailedSteps(r *object.Release, statuses map[string]serviceStatus) (hasSteps bool) {
	for _, step := range decidingSteps(r) {
		name := step.Name
		status := statuses[name]
		isReverted := step.Fails
		canRevert := step.Sent && !isReverted
		if !canRevert || status.condition < notServing {
			continue
		}
		if !s.revertUpdate(r, step) && !s.revertRename(r, step) {
			continue
		}
		step.Task = status.failedTask
		r.Error = strings.TrimSpace(fmt.Sprintf("%s\nservice %s does not start in its old version, so it returns to the version from before the rollback: %s", r.Error, name, status.state))
		r.Since = s.newestTaskVersion()
		hasSteps = true
	}
	if hasSteps {
		s.keepAdded(r)
	}
	return hasSteps
}

// revertUpdate replaces a failed update with an update to the spec that the service ran before. It reports whether
// there is such a spec.
func (s State) revertUpdate(r *object.Release, step *object.ReleaseStep) bool {
	ran := s.ranBefore(r, step.Name)
	hasEarlierSpec := step.Action == object.StepUpdate && ran != nil
	if !hasEarlierSpec || sameSpec(*ran.Spec, *step.Spec) {
		return false
	}
	*step = revertStep(ran, object.StepUpdate)
	step.Before = digest(s.Service(step.Name).Spec)
	return true
}

// revertRename handles a service that the newer release had renamed. The rollback has removed the service under its new
// name, to free a port or a volume, and has created it under its old name, where it fails. revertRename replaces the
// two steps with their opposites. It reports whether step was such a case.
func (s State) revertRename(r *object.Release, step *object.ReleaseStep) bool {
	for i := range r.Steps {
		removal := &r.Steps[i]
		ran := s.ranBefore(r, removal.Name)
		wasRemoved := removal.Action == object.StepRemove && removal.Sent && ran != nil
		mayBeSuccessor := wasRemoved && step.Action == object.StepCreate
		if mayBeSuccessor && s.needsRemoval(ran, step.Name) {
			*removal = object.ReleaseStep{Name: step.Name, Action: object.StepRemove}
			*step = revertStep(ran, object.StepCreate)
			r.Begun = false // the stack may have no service for a moment, and must keep its history
			return true
		}
	}
	return false
}

// keepAdded cancels the pending removals of the services that the newer release has added. Some of the newer code keeps
// running, and may need them. A removal that another step depends on is not cancelled.
func (s State) keepAdded(r *object.Release) {
	for i := range r.Steps {
		step := &r.Steps[i]
		isPending := step.Action == object.StepRemove && !step.Sent
		isNeeded := slices.ContainsFunc(r.Steps, func(other object.ReleaseStep) bool { return other.Unsent() && s.needsRemoval(&other, step.Name) })
		canBeSkipped := isPending && !isNeeded
		if live := s.Service(step.Name); canBeSkipped && live != nil {
			*step = object.ReleaseStep{Name: step.Name, Action: object.StepKeep, Spec: new(live.Spec), Bystander: true, Restricted: step.Restricted}
		}
	}
}

// revertStep returns a step that restores the spec of the earlier step ran. It sets Fails, which tells clients about
// the revert, and prevents a second one.
func revertStep(ran *object.ReleaseStep, action object.StepAction) object.ReleaseStep {
	return object.ReleaseStep{Name: ran.Name, Action: action, Spec: object.Copy(ran.Spec), Auth: ran.Auth, Restricted: ran.Restricted, Fails: true}
}

// ranBefore returns the newest step before release r with which a service has run, or nil.
func (s State) ranBefore(r *object.Release, service string) *object.ReleaseStep {
	for _, earlier := range slices.Backward(s.History) {
		if earlier.Number >= r.Number || specIn(earlier, service) == nil {
			continue
		}
		if step := earlier.Step(service); !step.Unsent() && hasWorked(step) {
			return step
		}
	}
	return nil
}

// hasWorked reports whether the service of a sent step has run well, at least until its release ended. A service that
// fails only after that keeps the Routine of its last status.
func hasWorked(step *object.ReleaseStep) bool { return !step.Fails || step.Routine }
