package release

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// standings returns the state of each service of a release, by name, and the steps to send now, in order.
func (s State) standings(r *object.Release) (all map[string]standing, due []*object.ReleaseStep) {
	all = map[string]standing{}
	// If the new tasks of one service fit no node, no step is sent. Otherwise the stack would be left with
	// only a part of the release.
	unplaceable := ""
	for i := range r.Steps {
		if step := &r.Steps[i]; step.Unsent() && !s.hasArrived(step) {
			if why := s.lacksNode(step); why != "" {
				unplaceable = step.Name
				all[step.Name] = standing{condition: failing, state: "waits for a node: " + why}
			}
		}
	}
	for i := range r.Steps {
		step := &r.Steps[i]
		_, isJudged := all[step.Name]
		switch holder := s.holderOf(r, step, all, due); {
		case isJudged:
			// The loop above has found no node for it.
		case step.Action == object.StepLeave:
			// The service is not a part of the release.
		case step.Action == object.StepRemove && step.Sent:
			all[step.Name] = standing{state: "removed"}
		case !step.Unsent():
			all[step.Name] = s.standingOf(r, step)
		case unplaceable != "":
			all[step.Name] = standing{condition: waiting, state: "waits for " + unplaceable}
		case holder != "":
			all[step.Name] = standing{condition: waiting, state: "waits for " + holder}
		default:
			all[step.Name] = standing{condition: starting, state: "is being sent"}
			due = append(due, step)
		}
	}
	return all, due
}

// holderOf returns the service that a step has to wait for, or "". all and due cover the earlier steps.
//
// An update waits until the changed services that it depends on run. If one of them fails, its own service
// then still has the old spec. A new service has nothing to lose, and the swarm holds its tasks back, so it
// waits only until those changes are sent. Any sooner, it would mistake a job's previous run for the new one.
func (s State) holderOf(r *object.Release, step *object.ReleaseStep, all map[string]standing, due []*object.ReleaseStep) string {
	switch {
	case !step.Unsent():
		return ""
	case step.Action == object.StepRemove:
		return s.holderOfRemoval(r, step, all, due)
	}
	for i := range r.Steps {
		other := &r.Steps[i]
		_, isEarlier := all[other.Name]
		removalWaits := other.Action == object.StepRemove && isEarlier && other.Unsent() && !slices.Contains(due, other)
		if removalWaits && s.needsRemoval(step, other.Name) {
			// The step needs something, such as a port, that the other service still has. If the removal
			// waits for a dependency of this step, that dependency tells the user more.
			return cmp.Or(awaited(r, step.Spec, true, all, due), other.Name)
		}
	}
	mustRun := step.Action == object.StepUpdate && !r.AtOnce
	return awaited(r, step.Spec, mustRun, all, due)
}

// awaited returns the first dependency of a spec that is not ready, or "". A dependency is ready once its
// step is sent or due. With mustRun, it must also have settled.
func awaited(r *object.Release, spec *swarm.ServiceSpec, mustRun bool, all map[string]standing, due []*object.ReleaseStep) string {
	for _, name := range waitsFor(r.Stack, spec) {
		o, isEarlier := all[name]
		dependency := r.Step(name)
		if !isEarlier || dependency.Spec == nil {
			continue
		}
		// An unchanged service is not waited for. An unchanged job is, since an earlier release may have
		// started a run that has not ended.
		if !dependency.Changes() && !object.IsJob(dependency.Spec.Mode) {
			continue
		}
		sentOrDue := !dependency.Unsent() || slices.Contains(due, dependency)
		if !sentOrDue || (mustRun && o.condition != settled) {
			return name
		}
	}
	return ""
}

// hasArrived reports whether the swarm has taken a step's request, although the step is not marked as sent.
// That happens if the reply is lost, or if the leader changes before it has stored the mark.
func (s State) hasArrived(step *object.ReleaseStep) bool {
	live := s.Service(step.Name)
	switch {
	case step.Action == object.StepRemove:
		return live == nil
	case live == nil, !same(live.Spec, *step.Spec):
		return false
	case step.Run != 0 && live.JobStatus != nil:
		return live.JobStatus.JobIteration.Index >= step.Run
	}
	return digest(live.Spec) != step.Before
}
