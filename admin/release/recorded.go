package release

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/object"
)

// A rollback must return to the code that ran before, even if that was deployed with "docker stack deploy" or "docker
// service update". Those commands change one service at a time and know nothing of releases. A manager therefore
// records each such change of code as a release ([Record]). A recorded release has no steps to send, but gets an
// outcome like any other.
//
// Some changes are not recorded, for example because the stack had no history yet. They are added to the history just
// before the next release, as a snapshot of the running services ([AsFound]).
//
// A release is an entry in a stack's history of deploys. A service's "code" is its spec apart from its [operations]:
// replicas, maintenance pages and secret versions.

// sourceOf returns the newest release, up to last, that has given a service its present code, or nil.
func (s State) sourceOf(last *object.Release, live *swarm.Service) *object.Release {
	for _, r := range slices.Backward(s.upTo(last)) {
		spec := specIn(r, live.Spec.Name)
		wasSent := spec != nil && !r.Step(live.Spec.Name).Unsent()
		if wasSent && sameCode(live.Spec, *spec) {
			return r
		}
	}
	return nil
}

// hasOtherCode reports whether something other than release r has created a service or changed its code since.
func (s State) hasOtherCode(r *object.Release, live *swarm.Service) bool {
	step := r.Step(live.Spec.Name)
	switch {
	case step == nil:
		return true
	case step.Spec == nil, sameCode(live.Spec, *step.Spec):
		return false
	case r.Outcome == object.Succeeded:
		return true
	}
	// The service may have its former code because the step was never sent, or the swarm has rolled the update back.
	return step.Before != digest(live.Spec) && s.sourceOf(r, live) == nil
}

// unrecorded returns the services of the last release whose code has changed since.
func (s State) unrecorded(last *object.Release) []swarm.Service {
	return slices.DeleteFunc(slices.Clone(s.Services), func(live swarm.Service) bool {
		return specIn(last, live.Spec.Name) == nil || !s.hasOtherCode(last, &live)
	})
}

// ByHand returns the services that were created, changed or removed outside a release since release r. Changes to their
// [operations] count too.
func ByHand(r *object.Release, now State) (changes []api.StackStep) {
	note := func(name, action string) {
		changes = append(changes, api.StackStep{Kind: "service", Name: name, Action: action})
	}
	for i := range now.Services {
		live := &now.Services[i]
		name := live.Spec.Name
		switch spec := specIn(r, name); {
		case r.Step(name) == nil:
			note(name, api.StepCreate)
		case now.hasOtherCode(r, live):
			note(name, api.StepUpdate)
		case now.sourceOf(r, live) == r && len(now.undoneBy(r, live, spec)) > 0:
			note(name, api.StepUpdate)
		}
	}
	for _, step := range r.Steps {
		hadService := step.Spec != nil && (step.Action != object.StepCreate || step.Sent)
		if hadService && now.Service(step.Name) == nil {
			note(step.Name, api.StepRemove)
		}
	}
	slices.SortFunc(changes, func(a, b api.StackStep) int { return cmp.Compare(a.Name, b.Name) })
	return changes
}

// snapshotRelease returns a release that describes the services as they run now, and changes none. last may be nil.
func (s State) snapshotRelease(stack string, last *object.Release) *object.Release {
	r := &object.Release{Stack: stack, Begun: true, Variables: s.Variables, Since: s.newestTaskVersion()}
	var specs []swarm.ServiceSpec
	for i := range s.Services {
		live := &s.Services[i]
		if isOutsideFile := last != nil && specIn(last, live.Spec.Name) == nil; isOutsideFile {
			r.Steps = append(r.Steps, object.ReleaseStep{Name: live.Spec.Name, Action: object.StepLeave})
		} else {
			specs = append(specs, s.asDeployed(last, live, live.Spec))
		}
	}
	for _, spec := range inOrder(stack, specs) {
		step := object.ReleaseStep{Name: spec.Name, Action: object.StepKeep, Spec: &spec, Sent: true}
		step.Bystander = last != nil && !isUnproven(last, spec.Name)
		step.Completed = s.statusOf(r, &step).completed
		r.Steps = append(r.Steps, step)
	}
	return r
}

// asDeployed returns a service's next spec without the scaling and the maintenance page that it has merely inherited
// from the live spec. If they were stored in a release, they would count as part of the deploy, and a rollback would
// bring them back.
func (s State) asDeployed(last *object.Release, live *swarm.Service, next swarm.ServiceSpec) swarm.ServiceSpec {
	deployed, ok := s.deployed(last, live)
	if !ok {
		return next
	}
	deployed.secrets = nil // the version that the service has is the one that works
	return deployed.merge(operationsOf(&live.Spec), operationsOf(&next)).appliedTo(next)
}

// AsFound returns a release that records the stack as it runs before the release next, or nil if the history
// describes it already. last may be nil.
func AsFound(last, next *object.Release, now State, at time.Time) *object.Release {
	if len(now.Services) == 0 {
		return nil
	}
	changed := now.unrecorded(last)
	// If a failed release has recovered since, its code works, and needs a successful entry in the history to be a
	// rollback target. A repeated deploy needs none, because it gets its own outcome.
	recovered := last != nil && !Repeats(last, next) && now.hasRecovered(last, at)
	isDescribed := last != nil && len(changed) == 0
	if isDescribed && !recovered {
		return nil
	}
	found := now.snapshotRelease(next.Stack, last)
	for _, live := range changed {
		step := found.Step(live.Spec.Name)
		step.Action = object.StepUpdate
		step.Bystander = false
	}
	if recovered {
		found.Commit = last.Commit
		found.Origin = last.Origin // the next rollback must not go forward to the release that the user abandoned
	}
	found.Outcome = object.Superseded
	if now.runsWithoutCrashes(found) {
		found.Outcome = object.Succeeded
	}
	return found
}

// Record returns the release that records a spec which a user has sent through Docker's API, or nil if that change is
// not a deploy (see [State.IsDeploy]). now is the stack before the change.
//
// If last is still deploying and does not change that service, the result is a copy of last with this change added,
// under the same number. "docker stack deploy" sends one request for each service, and the request for one service must
// not supersede the release of the others.
func Record(last *object.Release, now State, spec swarm.ServiceSpec, by string) *object.Release {
	if !now.IsDeploy(last, spec) {
		return nil
	}
	step := object.ReleaseStep{Name: spec.Name, Action: object.StepCreate, Spec: &spec, Sent: true}
	if live := now.Service(spec.Name); live != nil {
		step.Action = object.StepUpdate
		step.Before = digest(live.Spec)
		step.Spec = new(now.asDeployed(last, live, spec))
	}
	isChangedByLast := last.Step(spec.Name) != nil && last.Step(spec.Name).Changes()
	r := object.Copy(last)
	switch {
	case last.Outcome != object.Deploying, isChangedByLast:
		r = now.snapshotRelease(last.Stack, last)
		r.By = by
		r.Outcome = object.Deploying
	case !last.IsRecorded(): // last is somebody else's deploy, which this change must not cause to fail
		step.Action = object.StepKeep
		step.Bystander = true
	}
	if old := r.Step(spec.Name); old != nil {
		*old = step
	} else {
		r.Steps = append(r.Steps, step)
	}
	return r
}

// IsDeploy reports whether a spec that is sent through Docker's API is a deploy, as opposed to a change of the
// service's [operations].
func (s State) IsDeploy(last *object.Release, spec swarm.ServiceSpec) bool {
	live, released := s.Service(spec.Name), specIn(last, spec.Name)
	switch {
	case released == nil && spec.Labels[api.ImageLabel] == "":
		return false // the service only has the stack's label, and no file describes it
	case live == nil, !sameCode(live.Spec, spec):
		return true
	case released == nil:
		return false
	}
	// Only the operations differ. A new version of a secret is still a deploy if it comes from a Compose file. "secret
	// update" writes its version into the releases first (see [WithSecret]), so a version that the release does not
	// have must come from a file.
	changed := applyChanges(nil, operationsOf(&live.Spec).secrets, operationsOf(&spec).secrets)
	known := operationsOf(released).secrets
	maps.DeleteFunc(changed, func(name, id string) bool { return known[name] == id })
	return len(changed) > 0
}

// IsPending reports whether a release is yet to change a service.
func (s State) IsPending(r *object.Release, service string) bool {
	step := r.Step(service)
	isUnsent := step != nil && step.Unsent()
	return r.Outcome == object.Deploying && isUnsent && !s.wasApplied(step)
}
