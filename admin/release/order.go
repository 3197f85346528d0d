package release

import (
	"cmp"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// The steps of a release cannot all be sent at once: an application must not be updated before its migration has run.
// This file decides, from one snapshot of the stack, which steps can be sent now (are "due"), and which service each
// other step waits for. The steps are sorted with dependencies first, so a single pass is enough.
//
// A release is the stored plan of a deploy, and a step is its request for one service. A release with AtOnce, such as a
// rollback, keeps the order, but does not wait for dependencies to run.

// evaluate returns the status of each service of a release, by name, and the steps to send now, in order.
func (s State) evaluate(r *object.Release, now time.Time) (statuses map[string]serviceStatus, due []*object.ReleaseStep) {
	statuses = map[string]serviceStatus{}
	// If the new tasks of one service fit no node, no step is sent. Otherwise the stack would be left with
	// only a part of the release.
	unplaceable := ""
	for i := range r.Steps {
		if step := &r.Steps[i]; step.Unsent() && !s.wasApplied(step) {
			if why := s.whyUnschedulable(step); why != "" {
				unplaceable = step.Name
				statuses[step.Name] = serviceStatus{condition: failing, state: "waits for a node: " + why}
			}
		}
	}
	migration := s.awaitedMigration(r, now)
	for i := range r.Steps {
		step := &r.Steps[i]
		_, isJudged := statuses[step.Name]
		switch blocker := s.blockerOf(r, step, statuses, due); {
		case isJudged:
			// The loop above has found no node for it.
		case step.Action == object.StepLeave:
			// The service is not a part of the release.
		case step.Action == object.StepRemove && step.Sent:
			statuses[step.Name] = serviceStatus{state: "removed"}
		case !step.Unsent():
			statuses[step.Name] = s.statusOf(r, step)
		case migration != "":
			statuses[step.Name] = migrationWaitStatus(r, migration)
		case unplaceable != "":
			statuses[step.Name] = serviceStatus{condition: waiting, state: "waits for " + unplaceable}
		case blocker != "":
			statuses[step.Name] = serviceStatus{condition: waiting, state: "waits for " + blocker}
		default:
			statuses[step.Name] = serviceStatus{condition: starting, state: "is being sent"}
			due = append(due, step)
		}
	}
	return statuses, due
}

// blockerOf returns the service that a step has to wait for, or "". statuses and due cover the earlier steps.
//
// An update waits until its changed dependencies run, so that the service keeps its old spec if one of them fails. A
// new service has nothing to lose, and the swarm itself holds its tasks back until their dependencies run. It
// therefore waits only until the dependencies' steps are sent. If it were created sooner, it would mistake a job's
// previous run for the new one.
func (s State) blockerOf(r *object.Release, step *object.ReleaseStep, statuses map[string]serviceStatus, due []*object.ReleaseStep) string {
	switch {
	case !step.Unsent():
		return ""
	case step.Action == object.StepRemove:
		return s.blockerOfRemoval(r, step, statuses, due)
	}
	for i := range r.Steps {
		other := &r.Steps[i]
		_, isEarlier := statuses[other.Name]
		isEarlierRemoval := other.Action == object.StepRemove && isEarlier
		removalWaits := isEarlierRemoval && other.Unsent() && !slices.Contains(due, other)
		if removalWaits && s.needsRemoval(step, other.Name) {
			// The step needs something, such as a port, that the other service still has. If the removal
			// waits for a dependency of this step, that dependency tells the user more.
			const mustRun = true
			return cmp.Or(unreadyDependency(r, step.Spec, mustRun, statuses, due), other.Name)
		}
	}
	mustRun := step.Action == object.StepUpdate && !r.AtOnce
	blocker := cmp.Or(unreadyDependency(r, step.Spec, mustRun, statuses, due), s.migrationInFolder(r, step))
	if blocker == "" && mustRun && !slices.Contains(s.DataStores, step.Name) {
		return s.unreadyDataStore(r)
	}
	return blocker
}

// unreadyDataStore returns a data store that a release has yet to update and start, or "". A new task that crashes
// because its database is restarting would fail the release, and many files lack depends_on.
func (s State) unreadyDataStore(r *object.Release) string {
	for _, name := range s.DataStores {
		step := r.Step(name)
		// One with dependencies of its own may be waiting for the caller's step.
		isFirst := step != nil && step.Action == object.StepUpdate && len(waitsFor(r.Stack, step.Spec)) == 0
		if isFirst && (step.Unsent() || !s.statusOf(r, step).isDependable()) {
			return name
		}
	}
	return ""
}

// unreadyDependency returns the first dependency of a spec that is not ready, or "". A dependency is ready once its
// step is sent or due. With mustRun, it must also have settled.
func unreadyDependency(r *object.Release, spec *swarm.ServiceSpec, mustRun bool, statuses map[string]serviceStatus, due []*object.ReleaseStep) string {
	for _, name := range waitsFor(r.Stack, spec) {
		status, isEarlier := statuses[name]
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
		isAwaited := mustRun && !status.isDependable()
		if !sentOrDue || isAwaited {
			return name
		}
	}
	return ""
}

// dependentsOf returns the steps of the services that wait for a service.
func dependentsOf(r *object.Release, service string) (steps []*object.ReleaseStep) {
	for i := range r.Steps {
		if step := &r.Steps[i]; step.Spec != nil && slices.Contains(waitsFor(r.Stack, step.Spec), service) {
			steps = append(steps, step)
		}
	}
	return steps
}

// wasApplied reports whether the swarm has already applied a step's request, although the step is not marked as sent.
// That happens if the reply is lost, or if the leader changes before it has stored the mark.
func (s State) wasApplied(step *object.ReleaseStep) bool {
	live := s.Service(step.Name)
	switch {
	case step.Action == object.StepRemove:
		return live == nil
	case live == nil, !sameSpec(live.Spec, *step.Spec):
		return false
	case step.Run != 0 && live.JobStatus != nil:
		// A job may be run again with an unchanged spec, so only its iteration shows the request.
		return live.JobStatus.JobIteration.Index >= step.Run
	}
	return digest(live.Spec) != step.Before
}
