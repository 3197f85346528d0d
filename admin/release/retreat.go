package release

import (
	"fmt"
	"slices"
	"strings"

	"skep/store/object"
)

// Going back must not make things worse. An old version may be unable to start, as a database is after a newer one has
// converted its files. Its service then retreats: it returns to what it ran before the rollback.

// retreat gives each service that fails in a rollback a new step, with the spec that it ran before, and reports whether
// there was one. The release goes on until those run, and then fails with the error that is noted here.
func (s State) retreat(r *object.Release, statuses map[string]serviceStatus) (hasSteps bool) {
	for _, step := range judged(r) {
		name, status := step.Name, statuses[step.Name]
		hasRetreated := step.Fails
		canRetreat := step.Sent && !hasRetreated
		if !canRetreat || status.condition < silent {
			continue
		}
		if !s.returnSpec(r, step) && !s.returnName(r, step) {
			continue
		}
		step.Task = status.culprit
		r.Error = strings.TrimSpace(fmt.Sprintf("%s\nservice %s does not start in its old version, so it returns to the version from before the rollback: %s", r.Error, name, status.state))
		r.Since = s.newestTaskVersion()
		hasSteps = true
	}
	if hasSteps {
		s.keepAdded(r)
	}
	return hasSteps
}

// returnSpec turns a failed update into one to the spec that the service ran, and reports whether there is one.
func (s State) returnSpec(r *object.Release, step *object.ReleaseStep) bool {
	ran := s.ranBefore(r, step.Name)
	hasEarlierSpec := step.Action == object.StepUpdate && ran != nil
	if !hasEarlierSpec || same(*ran.Spec, *step.Spec) {
		return false
	}
	*step = again(ran, object.StepUpdate)
	step.Before = digest(s.Service(step.Name).Spec)
	return true
}

// returnName handles a service that was renamed, whose new name the rollback has removed to free a port or a volume.
// It swaps the two steps, and reports whether the failed one is such a case.
func (s State) returnName(r *object.Release, step *object.ReleaseStep) bool {
	for i := range r.Steps {
		removal := &r.Steps[i]
		ran := s.ranBefore(r, removal.Name)
		wasRemoved := removal.Action == object.StepRemove && removal.Sent && ran != nil
		mayBeSuccessor := wasRemoved && step.Action == object.StepCreate
		if mayBeSuccessor && s.needsRemoval(ran, step.Name) {
			*removal = object.ReleaseStep{Name: step.Name, Action: object.StepRemove}
			*step = again(ran, object.StepCreate)
			r.Begun = false // the stack may have no service for a moment, and must keep its history
			return true
		}
	}
	return false
}

// keepAdded drops the removal of the services that the newer release has added. Its code runs on, and may need them.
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

// again returns the step with which a service retreats to the spec of an earlier one.
func again(ran *object.ReleaseStep, action object.StepAction) object.ReleaseStep {
	return object.ReleaseStep{Name: ran.Name, Action: action, Spec: object.Copy(ran.Spec), Auth: ran.Auth, Restricted: ran.Restricted, Fails: true}
}

// ranBefore returns the newest step before release r with which a service has run, or nil.
func (s State) ranBefore(r *object.Release, service string) *object.ReleaseStep {
	for _, earlier := range slices.Backward(s.History) {
		if earlier.Number >= r.Number || specIn(earlier, service) == nil {
			continue
		}
		if step := earlier.Step(service); !step.Unsent() && !step.Fails {
			return step
		}
	}
	return nil
}
