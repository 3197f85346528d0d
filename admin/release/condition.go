package release

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
	"skep/store/object/ready"
	"skep/store/rollout"
)

// This file derives the status of one service in a release from the service's spec, its update status and its tasks.
// It looks at a single moment. The timers that turn these statuses into the outcome of the release are in verdict.go.

// crashLimit is the number of tasks that must crash during a release before their service counts as failing.
const crashLimit = 3

// condition is how far a service has come in a release. The order matters: callers compare conditions with
// < and >, and a later one is worse.
type condition int

const (
	// settled means that the service runs as the release specifies, or has completed its work.
	settled condition = iota
	// waiting means that the service cannot start until another one is ready.
	waiting
	// starting means that its tasks are being started. Services that need it may fail meanwhile.
	starting
	// silent means that a task runs but does not serve yet.
	silent
	// failing means that its tasks crash, are unhealthy or fit no node, but that it may still recover.
	failing
	// failed means that it will not recover by itself.
	failed
	// replaced means that somebody else has changed or removed the service during the release.
	replaced
)

// serviceStatus is the status of one service in a release. The zero value is settled.
type serviceStatus struct {
	condition condition
	// state describes the condition to the user.
	state string
	// awaits is what a silent service has yet to do.
	awaits string
	// culprit is the ID of a task whose log shows why the service fails, or "".
	culprit string
	// monitored is set while the swarm is still updating the service or rolling it back.
	monitored bool
	// hasNewTask is set if a running task has started during the release.
	hasNewTask bool
	// jobRunning is set while the service runs a migration, or waits for that of an earlier release.
	jobRunning bool
	// mayMigrate is set while a new task's program is alive and not ready yet. Many migrate their database at that time.
	mayMigrate bool
	// closedSince is when a new task began to run that exposes a port, and listens on none yet. It is zero without one.
	closedSince time.Time
	// response is the worst that a new task sends its node on a route.
	response object.Response
	// isHeldUp is set if it starts later than usual, for a reason that the user should know.
	isHeldUp bool
	// completed is set if the service's tasks have done their work and ended.
	completed bool
}

// blame returns a status whose text is state, followed by the error of the first culprit if there is one.
func blame(c condition, state string, culprits []Task) serviceStatus {
	if len(culprits) == 0 {
		return serviceStatus{condition: c, state: state}
	}
	why := cmp.Or(culprits[0].Status.Err, culprits[0].Status.Message)
	if culprits[0].Reason == object.ReasonLost {
		why = "its task was interrupted, for example by a restart of its node, and may have done only part of its work"
	}
	return serviceStatus{condition: c, state: state + ": " + why, culprit: culprits[0].ID}
}

// statusOf returns the status of a step's service. The step must have a spec, and must either have been sent or need
// no request.
func (s State) statusOf(r *object.Release, step *object.ReleaseStep) serviceStatus {
	live := s.Service(step.Name)
	if live == nil {
		return serviceStatus{condition: replaced, state: "was removed"}
	}
	since := r.Since
	if step.Bystander {
		since = 0 // it only gets a warning, for which its earlier crashes count too
	}
	t := tallyOf(live, s.tasksOf(live), since)
	if !hasSpecOf(live, step) {
		return withOtherSpec(live, t)
	}
	switch {
	case isScheduled(&live.Spec): // a release does not run it
		return serviceStatus{state: "scheduled"}
	case object.RunSkipped(live):
		return serviceStatus{state: "not run again"}
	}
	status := s.byTasks(live, t, step.MustAnswer && live.JobStatus == nil)
	if status.completed && live.JobStatus == nil && hasPorts(step.Spec) {
		status = endedServer(step, t)
	}
	// An earlier release may have left the update paused. That is no failure if this release does not change
	// the service, and all tasks run its spec by now.
	pauseIsObsolete := step.Action == object.StepKeep && status.condition == settled
	if rollout.Paused(live.UpdateStatus) && !pauseIsObsolete {
		return blame(failed, "its update is paused", whyUpdateFailed(t))
	}
	status.monitored = updateState(live) == swarm.UpdateStateUpdating || updateState(live) == swarm.UpdateStateRollbackStarted
	status.jobRunning = status.condition == starting && s.Migrates(live)
	hasStartedProgram := slices.ContainsFunc(t.pending, func(t Task) bool { return t.UpToDate && t.Status.State == swarm.TaskStateStarting })
	status.mayMigrate = status.condition == silent || status.condition == starting && hasStartedProgram
	for _, task := range t.running {
		if task.Version.Index <= r.Since {
			continue
		}
		status.hasNewTask = true
		status.response = max(status.response, task.Served.Response)
		if task.Served.IsClosed {
			status.closedSince = task.Status.Timestamp
		}
	}
	return status
}

// hasSpecOf reports whether a service has the spec of its step, apart from what users have done by operating it.
func hasSpecOf(live *swarm.Service, step *object.ReleaseStep) bool {
	if same(live.Spec, *step.Spec) {
		return true
	}
	// A step may change nothing but a secret's version. The swarm's rollback of that leaves the same code, and no
	// previous spec.
	isUndone := live.PreviousSpec == nil && digest(live.Spec) == step.Before
	return !isUndone && sameCode(live.Spec, *step.Spec)
}

// endedServer returns the status of a service that has a port or a route, and whose tasks have completed.
func endedServer(step *object.ReleaseStep, t tally) serviceStatus {
	ended := serviceStatus{condition: failed, state: "does not serve: its process exited with code 0", culprit: t.completed[0].ID}
	if normal(*step.Spec).TaskTemplate.RestartPolicy.Condition == swarm.RestartPolicyConditionAny {
		ended.condition = failing // the swarm is about to replace the task
	}
	return ended
}

// notServing returns the status of a service with a task that is [ready.NotServing].
func notServing(t Task) serviceStatus {
	why := t.Status.Err
	var remedy string
	switch {
	case why != "":
	case t.Served.Response == object.RespondsNot:
		why = "it does not respond on its route"
		remedy = ". If it never responds at that path, set another path with the label skep.http.check"
	default:
		why = "it listens on none of its ports"
		remedy = ". Make it listen on 0.0.0.0, or correct or remove the ports in the Compose file"
	}
	return serviceStatus{condition: silent, state: "does not serve: " + why + remedy, awaits: why, culprit: t.ID}
}

// hasPorts reports whether a service has a route or a published port.
func hasPorts(spec *swarm.ServiceSpec) bool {
	return hasRoutes(spec) || len(object.PortsOf(spec.EndpointSpec)) > 0
}

// withOtherSpec returns the state of a service that no longer has the spec of its step. It has been rolled
// back, or somebody else has updated it.
func withOtherSpec(live *swarm.Service, t tally) serviceStatus {
	switch updateState(live) {
	case swarm.UpdateStateRollbackStarted:
		return serviceStatus{condition: starting, state: "is being rolled back", isHeldUp: true}
	case swarm.UpdateStateRollbackCompleted:
		return whyRolledBack("rolled back", live, t)
	case swarm.UpdateStateRollbackPaused:
		return whyRolledBack("its rollback is paused", live, t)
	default:
		return serviceStatus{condition: replaced, state: "was changed outside this release"}
	}
}

// whyRolledBack blames the task that has made an update fail.
func whyRolledBack(state string, live *swarm.Service, t tally) serviceStatus {
	status := blame(failed, state, whyUpdateFailed(t))
	switch {
	case status.culprit != "":
		// A task has failed, and blame has added its error.
	case live.PreviousSpec != nil:
		// An automatic rollback clears PreviousSpec, so a user has asked for this one.
		status.state += " by hand"
	case len(t.dropped) > 0:
		// The new task did not crash, but was stopped. Stopping it has overwritten the error that counted
		// its failed requests, so only a general reason can be given.
		status.state += ": its new task returned errors to requests, or did not respond to them"
		status.culprit = t.dropped[0].ID
	}
	return status
}

// whyUpdateFailed returns the tasks that may have made an update fail, the most likely first.
func whyUpdateFailed(t tally) []Task {
	return slices.Concat(withReason(t.running, object.ReasonFailsRequests), t.crashed, t.givenUp)
}

// byTasks returns the status of a service according to its tasks, ignoring the status of its update. The cases are
// ordered from the worst condition to the best, and the first that applies decides.
func (s State) byTasks(live *swarm.Service, t tally, mustAnswer bool) serviceStatus {
	// current are the running tasks that have the service's present spec.
	wanted := s.wantedTasks(live)
	current := slices.DeleteFunc(slices.Clone(t.running), func(t Task) bool { return !t.UpToDate })
	count := fmt.Sprintf("%d/%d running", len(current), max(wanted, uint64(len(current))))
	if old := len(t.running) - len(current); old > 0 {
		count = fmt.Sprintf("%d/%d updated, %d as before", len(current), wanted, old)
	}
	lacksTasks := uint64(len(current)+len(t.completed)) < wanted
	lostSlot := lacksTasks && len(t.givenUp) > 0 // a task has died, and has no replacement
	readiness := byReadiness(slices.Concat(t.pending, current), mustAnswer)
	unplaceable := withReason(t.pending, object.ReasonUnplaceable)
	delayed := withReason(t.pending, object.ReasonDelayed)
	held := withReason(t.pending, object.ReasonHeld)
	hasOldTasks := len(current) < len(t.running)
	isStarting := len(t.pending) > 0 || hasOldTasks || len(readiness[ready.Unproven]) > 0
	jobRunning := live.JobStatus != nil && len(current) > 0
	unfinished := lacksTasks || jobRunning
	switch {
	case lostSlot && t.givenUp[0].isNeverRestarted():
		return blame(failed, "failed", t.givenUp)
	case len(t.crashed) >= crashLimit && (unfinished || len(readiness[ready.NotServing]) > 0):
		return blame(failing, "keeps failing", t.crashed)
	case lostSlot:
		// This is not final, because the swarm may be about to replace the task.
		return blame(failing, "failed", t.givenUp)
	case len(readiness[ready.Failing]) > 0:
		return blame(failing, "unhealthy", readiness[ready.Failing])
	case len(unplaceable) > 0:
		return serviceStatus{condition: failing, state: "pending: " + unplaceable[0].Status.Err}
	case len(readiness[ready.NotServing]) > 0:
		return notServing(readiness[ready.NotServing][0])
	case len(held) > 0:
		return serviceStatus{condition: waiting, state: held[0].Status.Err}
	case len(delayed) > 0:
		return serviceStatus{condition: starting, state: "pending: " + delayed[0].Status.Err, isHeldUp: true}
	case isStarting || unfinished:
		return serviceStatus{condition: starting, state: count}
	case len(current) == 0 && len(t.completed) > 0:
		return serviceStatus{state: "completed", completed: true}
	}
	return serviceStatus{state: count}
}
