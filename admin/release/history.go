package release

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/object"
)

// The swarm keeps the last releases of each stack, so that a user can roll back. Services can also change outside of
// any release ("by hand"), as with docker service update or docker stack deploy. This file detects such changes,
// chooses the target of a rollback, and decides which releases expire. Every history has its oldest release first.

// Kept is how many releases of a stack the swarm keeps.
const Kept = 10

// changedByHand reports whether a service was created or changed outside the last release, which may be nil.
func changedByHand(last *object.Release, live *swarm.Service) bool {
	step := last.Step(live.Spec.Name)
	switch {
	case last == nil:
		return false
	case step == nil:
		return true
	case step.Spec == nil, same(live.Spec, *step.Spec):
		return false
	}
	// The service does not have the spec of its step. If the release did not succeed and the service has its former
	// spec, that is no change by hand: the step was never sent, or the swarm has rolled the update back. The exception
	// is a rollback by a user, which leaves PreviousSpec set, while an automatic one clears it.
	isRolledBackByHand := step.Sent && live.PreviousSpec != nil
	return last.Outcome == object.Succeeded || isRolledBackByHand || step.Before != digest(live.Spec)
}

// ByHand returns the services that were created, changed or removed by hand since the release last.
func ByHand(last *object.Release, now State) (changes []api.StackStep) {
	for i := range now.Services {
		live := &now.Services[i]
		change := api.StackStep{Kind: "service", Name: live.Spec.Name, Action: api.StepUpdate}
		if last.Step(change.Name) == nil {
			change.Action = api.StepCreate
		}
		if changedByHand(last, live) {
			changes = append(changes, change)
		}
	}
	for _, step := range last.Steps {
		hadService := step.Spec != nil && (step.Action != object.StepCreate || step.Sent)
		if hadService && now.Service(step.Name) == nil {
			changes = append(changes, api.StackStep{Kind: "service", Name: step.Name, Action: api.StepRemove})
		}
	}
	slices.SortFunc(changes, func(a, b api.StackStep) int { return cmp.Compare(a.Name, b.Name) })
	return changes
}

// AsFound returns a release that records the stack as it runs now, so that a later rollback can return to services
// that were created or changed by hand. It returns nil if the stack has no services, or if last still describes them.
// last may be nil.
func AsFound(stack string, last *object.Release, now State) *object.Release {
	if len(now.Services) == 0 || last != nil && len(ByHand(last, now)) == 0 {
		return nil
	}
	found := &object.Release{Stack: stack, Begun: true, Outcome: object.Superseded, Variables: now.Variables}
	var specs []swarm.ServiceSpec
	for _, live := range now.Services {
		lastStep := last.Step(live.Spec.Name)
		notInLastFile := last != nil && (lastStep == nil || lastStep.Spec == nil)
		if notInLastFile {
			found.Steps = append(found.Steps, object.ReleaseStep{Name: live.Spec.Name, Action: object.StepLeave})
		} else {
			specs = append(specs, live.Spec)
		}
	}
	for _, spec := range inOrder(stack, specs) {
		step := object.ReleaseStep{Name: spec.Name, Action: object.StepKeep, Spec: &spec, Sent: true}
		live := now.Service(spec.Name)
		if changedByHand(last, live) {
			step.Action = object.StepUpdate
		}
		step.Completed = now.statusOf(found, &step).completed
		found.Steps = append(found.Steps, step)
	}
	for _, t := range now.Tasks {
		found.Since = max(found.Since, t.Version.Index)
	}
	if Works(found, now) {
		found.Outcome = object.Succeeded
	}
	return found
}

// Repeats reports whether a planned release wants the same services as the last one, which may be nil.
func Repeats(last, next *object.Release) bool {
	if last == nil || len(last.Specs()) != len(next.Specs()) {
		return false
	}
	return !slices.ContainsFunc(next.Steps, func(step object.ReleaseStep) bool {
		lastStep := last.Step(step.Name)
		if step.Spec == nil {
			return lastStep == nil || lastStep.Action != step.Action
		}
		return lastStep == nil || lastStep.Spec == nil || !same(*lastStep.Spec, *step.Spec)
	})
}

// Previous returns the release that a rollback returns to by default: the last one that worked before the
// present one. It is nil if there is none. history has the oldest first.
func Previous(history []*object.Release, now State) *object.Release {
	if len(history) == 0 {
		return nil
	}
	present := history[len(history)-1]
	before := present.Number
	// A successful rollback counts as the release that it returned to, so the next one goes further back.
	if present.Origin != 0 && present.Outcome == object.Succeeded {
		before = present.Origin
	}
	// If a service was updated outside a release, as by docker stack deploy, the rollback undoes that update,
	// so the newest release is a candidate, too. Scaling does not count as an update.
	updatedByHand := func(live swarm.Service) bool {
		step := present.Step(live.Spec.Name)
		return step != nil && changedByHand(present, &live) && !sameButForScale(live.Spec, *step.Spec)
	}
	if slices.ContainsFunc(now.Services, updatedByHand) {
		before = present.Number + 1
	}
	for _, r := range slices.Backward(history) {
		if r.Number < before && r.Outcome == object.Succeeded {
			return r
		}
	}
	return nil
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
			if step.Action == object.StepLeave && earlier.Number < r.Number && hasSpec {
				whole.Steps[i] = *old
			}
		}
	}
	return &whole
}

// Expired returns the releases to delete so that [Kept] remain. Failed retries go first, so that a deploy that is
// repeated in a loop does not push out the releases that differ. Then the oldest go. The default target of a rollback
// never expires, however many releases have failed since.
func Expired(history []*object.Release) []*object.Release {
	rollbackTarget := Previous(history, State{})
	var failedRetries, others []*object.Release
	for i, r := range history {
		if r.Retry && r.Outcome == object.Failed && i < len(history)-1 {
			failedRetries = append(failedRetries, r)
		} else {
			others = append(others, r)
		}
	}
	old := slices.Concat(failedRetries, others)[:max(0, len(history)-Kept)]
	return slices.DeleteFunc(old, func(r *object.Release) bool { return r == rollbackTarget })
}

// View returns a release as clients see it, without its specs, credentials and variables.
func View(r *object.Release) api.Release {
	view := api.Release{
		Number: r.Number, By: r.By, Created: r.CreatedAt, Origin: r.Origin, Mounts: r.Mounts, Warnings: r.Warnings,
		Atomic: r.Atomic, Begun: r.Begun, Outcome: r.Outcome, Error: r.Error, Ended: r.Ended,
	}
	for _, step := range r.Steps {
		s := api.ReleaseService{Name: step.Name, Action: step.Action, Sent: step.Sent, State: step.State, Fails: step.Fails, Task: step.Task}
		if step.Spec != nil {
			s.Image = imageOf(step.Spec)
		}
		if step.Action != object.StepLeave {
			view.Services = append(view.Services, s)
		}
	}
	return view
}
