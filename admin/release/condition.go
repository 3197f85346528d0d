package release

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/object/ready"
	"skep/store/rollout"
)

// A release, the stored plan of a deploy, has one step for each service. This file derives the status of one such
// service from its spec, its update status and its tasks. It looks at a single moment. The timers that turn these
// statuses into the outcome of the release are in verdict.go.

// crashLimit is the number of tasks that must crash during a release before their service counts as failing.
const crashLimit = 3

// condition is the progress of a service in a release. The order matters: callers compare conditions with < and >, and
// a greater one is worse.
type condition int

const (
	// settled means that the service runs as the release specifies, or has completed its work.
	settled condition = iota
	// waiting means that the service cannot start until another one is ready.
	waiting
	// starting means that its tasks are being started. Services that need it may fail meanwhile.
	starting
	// notServing means that a task runs but does not serve yet.
	notServing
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
	// notServingReason says why a service in the condition notServing does not count as serving yet.
	notServingReason string
	// failedTask is the ID of a task whose log shows why the service fails, or "".
	failedTask string
	// monitored is set while the swarm is still updating the service or rolling it back.
	monitored bool
	// hasNewTask is set if a running task has started during the release.
	hasNewTask bool
	// jobRunning is set while the service runs a migration, or waits for that of an earlier release.
	jobRunning bool
	// mayMigrate is set while a new task's process is running but not ready yet. Many applications migrate their
	// database during that time.
	mayMigrate bool
	// closedSince is the start time of a new task that exposes a port but does not listen on any yet. It is zero if
	// there is no such task.
	closedSince time.Time
	// response is the worst response that a new task has given when its node probed the service's HTTP route.
	response object.Response
	// isDelayed is set if the service starts later than usual, for a reason that the user should see.
	isDelayed bool
	// completed is set if the service's tasks have done their work and ended.
	completed bool
	// isShaky is set if a task runs, but has only just replaced one that crashed.
	isShaky bool
	// hasBackend is set for an unchanged service whose updated dependencies all listen, so that no start explains its errors.
	hasBackend bool
	// mustResume is set if its update is paused although its tasks run by now.
	mustResume bool
}

// errorLimit is how long a task may respond with errors that no start explains, such as status 500.
const errorLimit = time.Minute

// limit returns how long the service may be in the condition notServing.
func (s serviceStatus) limit(step *object.ReleaseStep) time.Duration {
	limit := ready.Limit(step.Spec)
	isUnexplained := s.response == object.RespondsWithError || s.response.IsError() && s.hasBackend
	if isUnexplained && limit == ready.DefaultLimit {
		return errorLimit
	}
	return limit
}

// isDependable reports whether the services that need this one can be updated.
func (s serviceStatus) isDependable() bool { return s.condition == settled && !s.isShaky }

// failureStatus returns a status whose text is state, followed by the error of the first failed task if there is one.
func failureStatus(c condition, state string, failedTasks []Task) serviceStatus {
	if len(failedTasks) == 0 {
		return serviceStatus{condition: c, state: state}
	}
	why := cmp.Or(failedTasks[0].Status.Err, failedTasks[0].Status.Message)
	if failedTasks[0].Reason == object.ReasonLost {
		why = "its task was interrupted, for example by a restart of its node, and may have done only part of its work"
	}
	return serviceStatus{condition: c, state: state + ": " + why, failedTask: failedTasks[0].ID}
}

// statusOf returns the status of a step's service. The step must have a spec, and must either have been sent or need
// no request.
func (s State) statusOf(r *object.Release, step *object.ReleaseStep) serviceStatus {
	live := s.Service(step.Name)
	if live == nil {
		return serviceStatus{condition: replaced, state: "was removed"}
	}
	since := r.Since
	// A bystander is a service whose health does not decide the outcome, usually because it is unchanged.
	if step.Bystander {
		since = 0 // it only gets a warning, for which its earlier crashes count too
	}
	t := groupTasks(live, s.tasksOf(live), since)
	if !hasSpecOf(live, step) {
		return otherSpecStatus(live, t)
	}
	switch {
	case isScheduled(&live.Spec): // a release does not run it
		return serviceStatus{state: "scheduled"}
	case object.RunSkipped(live):
		return serviceStatus{state: "not run again"}
	}
	status := s.statusFromTasks(live, t, step.MustAnswer && live.JobStatus == nil)
	if status.completed && live.JobStatus == nil && hasPorts(step.Spec) {
		status = exitedServerStatus(step, t)
	}
	// An earlier release may have left the update paused. That is no failure if this release does not change
	// the service, and all tasks run its spec by now.
	pauseIsObsolete := step.Action == object.StepKeep && status.condition == settled
	if rollout.Paused(live.UpdateStatus) && !pauseIsObsolete {
		// A data store may exit once while it upgrades its files. It cannot go back anyway, so its restarts decide.
		hasOldTask := slices.ContainsFunc(t.running, func(t Task) bool { return !t.UpToDate })
		keepsImage := live.PreviousSpec != nil && imageOf(live.PreviousSpec) == imageOf(&live.Spec)
		isUpgrade := slices.Contains(s.DataStores, step.Name) && !keepsImage && !r.IsRollback()
		if mayRecover := isUpgrade && len(t.crashed) > 0 && !hasOldTask; !mayRecover {
			return pausedStatus(live, t)
		}
		status.mustResume = status.condition == settled
	}
	status.monitored = updateState(live) == swarm.UpdateStateUpdating || updateState(live) == swarm.UpdateStateRollbackStarted
	status.jobRunning = status.condition == starting && s.Migrates(live)
	hasStartedProcess := slices.ContainsFunc(t.pending, func(t Task) bool { return t.UpToDate && t.Status.State == swarm.TaskStateStarting })
	isStartingUp := status.condition == starting && hasStartedProcess
	status.mayMigrate = status.condition == notServing || isStartingUp
	status.hasBackend = step.Action == object.StepKeep && s.backendsListen(r, step)
	status.isShaky = slices.ContainsFunc(t.crashed, func(t Task) bool { return t.UpToDate }) &&
		slices.ContainsFunc(t.running, func(t Task) bool { return time.Since(t.RunningSince) < stableTime })
	for _, task := range t.running {
		if task.Version.Index <= r.Since { // it was already running before the release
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

// hasSpecOf reports whether a service has the spec of its step. Later changes to its [operations], such as scaling, are
// ignored.
func hasSpecOf(live *swarm.Service, step *object.ReleaseStep) bool {
	if sameSpec(live.Spec, *step.Spec) {
		return true
	}
	// If a step changes only the version of a secret, the code is the same before and after it, so sameCode cannot tell
	// that the swarm has rolled the update back. Such a rollback restores the digest from before the step, and clears
	// PreviousSpec.
	isUndone := live.PreviousSpec == nil && digest(live.Spec) == step.Before
	return !isUndone && sameCode(live.Spec, *step.Spec)
}

// exitedServerStatus returns the status of a service that has a port or a route, and whose tasks have exited with code
// 0. A server is meant to keep running, so that is a failure.
func exitedServerStatus(step *object.ReleaseStep, t taskGroups) serviceStatus {
	ended := serviceStatus{condition: failed, state: "does not serve: its process exited with code 0", failedTask: t.completed[0].ID}
	if normalized(*step.Spec).TaskTemplate.RestartPolicy.Condition == swarm.RestartPolicyConditionAny {
		ended.condition = failing // the swarm is about to replace the task
	}
	return ended
}

// notServingStatus returns the status of a service with a task that is [ready.NotServing].
func notServingStatus(t Task) serviceStatus {
	why := t.Status.Err
	var remedy string
	switch {
	case why != "": // the node has given a reason
	case t.Served.Response == object.RespondsNot:
		why = "it does not respond on its route"
		remedy = ". If it never responds at that path, set another path with the label skep.http.check"
	case t.Served.Response.IsError():
		why = "it responds on its route with a server error"
		remedy = ". If only that path fails, set another one with the label skep.http.check"
	default:
		why = "it listens on none of its ports"
		remedy = ". Make it listen on 0.0.0.0, or correct or remove the ports in the Compose file"
	}
	return serviceStatus{condition: notServing, state: "does not serve: " + why + remedy, notServingReason: why, failedTask: t.ID, response: t.Served.Response}
}

// hasPorts reports whether a service has a route or a published port.
func hasPorts(spec *swarm.ServiceSpec) bool {
	return hasRoutes(spec) || len(object.PortsOf(spec.EndpointSpec)) > 0
}

// otherSpecStatus returns the state of a service that no longer has the spec of its step. It has been rolled
// back, or somebody else has updated it.
func otherSpecStatus(live *swarm.Service, t taskGroups) serviceStatus {
	switch updateState(live) {
	case swarm.UpdateStateRollbackStarted:
		return serviceStatus{condition: starting, state: "is being rolled back", isDelayed: true}
	case swarm.UpdateStateRollbackCompleted:
		return rolledBackStatus("rolled back", live, t)
	case swarm.UpdateStateRollbackPaused:
		return rolledBackStatus("its rollback is paused", live, t)
	default:
		return serviceStatus{condition: replaced, state: "was changed outside this release"}
	}
}

// pausedStatus returns the status of a service whose update is paused.
func pausedStatus(live *swarm.Service, t taskGroups) serviceStatus {
	status := failureStatus(failed, "its update is paused", whyUpdateFailed(t))
	// A task that has failed its requests was stopped, and only the update's message still has its error.
	if status.failedTask == "" {
		status.state = cmp.Or(live.UpdateStatus.Message, status.state)
	}
	return status
}

// rolledBackStatus returns the status of a service whose update was rolled back, with the task that caused that.
func rolledBackStatus(state string, live *swarm.Service, t taskGroups) serviceStatus {
	status := failureStatus(failed, state, whyUpdateFailed(t))
	switch {
	case status.failedTask != "":
		// A task has failed, and failureStatus has added its error.
	case live.PreviousSpec != nil:
		// An automatic rollback clears PreviousSpec, so a user has asked for this one.
		status.state += " by hand"
	case len(t.stopped) > 0:
		// The new task did not crash, but was stopped. Stopping it has overwritten the error that counted
		// its failed requests, so only a general reason can be given.
		status.state += ": its new task returned errors to requests, or did not respond to them"
		status.failedTask = t.stopped[0].ID
	}
	return status
}

// whyUpdateFailed returns the tasks that may have made an update fail, the most likely first.
func whyUpdateFailed(t taskGroups) []Task {
	return slices.Concat(withReason(t.running, object.ReasonFailsRequests), t.crashed, t.unreplaced)
}

// statusFromTasks returns the status of a service according to its tasks, ignoring the status of its update. The cases are
// ordered from the worst condition to the best, and the first that applies decides.
func (s State) statusFromTasks(live *swarm.Service, t taskGroups, mustListen bool) serviceStatus {
	wanted := s.wantedTasks(live)
	// current are the running tasks that have the service's present spec.
	current := slices.DeleteFunc(slices.Clone(t.running), func(t Task) bool { return !t.UpToDate })
	count := fmt.Sprintf("%d/%d running", len(current), max(wanted, uint64(len(current))))
	if old := len(t.running) - len(current); old > 0 {
		count = fmt.Sprintf("%d/%d updated, %d as before", len(current), wanted, old)
	}
	lacksTasks := uint64(len(current)+len(t.completed)) < wanted
	lostSlot := lacksTasks && len(t.unreplaced) > 0 // a task has died, and has no replacement
	readiness := byReadiness(slices.Concat(t.pending, current), mustListen)
	unplaceable := withReason(t.pending, object.ReasonUnplaceable)
	delayed := withReason(t.pending, object.ReasonDelayed)
	held := withReason(t.pending, object.ReasonHeld)
	hasOldTasks := len(current) < len(t.running)
	isStarting := len(t.pending) > 0 || hasOldTasks || len(readiness[ready.Unproven]) > 0
	jobRunning := live.JobStatus != nil && len(current) > 0
	unfinished := lacksTasks || jobRunning
	// The old tasks may have crashed while their database was being updated.
	crashed := slices.DeleteFunc(slices.Clone(t.crashed), func(t Task) bool { return !t.UpToDate && !t.PreDeploy })
	switch {
	case lostSlot && t.unreplaced[0].isNeverRestarted():
		return failureStatus(failed, "failed", t.unreplaced)
	case len(crashed) >= crashLimit && (unfinished || len(readiness[ready.NotServing]) > 0):
		return failureStatus(failing, "keeps failing", crashed)
	case lostSlot:
		// This is not final, because the swarm may be about to replace the task.
		return failureStatus(failing, "failed", t.unreplaced)
	case len(readiness[ready.Failing]) > 0:
		return failureStatus(failing, "unhealthy", readiness[ready.Failing])
	case len(unplaceable) > 0:
		return serviceStatus{condition: failing, state: "pending: " + unplaceable[0].Status.Err}
	case len(readiness[ready.NotServing]) > 0:
		return notServingStatus(readiness[ready.NotServing][0])
	case len(held) > 0:
		return serviceStatus{condition: waiting, state: held[0].Status.Err}
	case len(delayed) > 0:
		return serviceStatus{condition: starting, state: "pending: " + delayed[0].Status.Err, isDelayed: true}
	case t.hasWorked && !hasOldTasks && len(crashed) == 0: // it never stays up
		return serviceStatus{state: "restarts after each run"}
	case isStarting || unfinished:
		return serviceStatus{condition: starting, state: count + awaited(&live.Spec, t.pending, len(readiness[ready.Unproven]) > 0, jobRunning)}
	case len(current) == 0 && len(t.completed) > 0:
		return serviceStatus{state: "completed", completed: true}
	}
	return serviceStatus{state: count}
}

// awaited returns what a starting service is doing, as the end of its state.
func awaited(spec *swarm.ServiceSpec, pending []Task, isUnproven, isRunningJob bool) string {
	isIn := func(state swarm.TaskState) bool {
		return slices.ContainsFunc(pending, func(t Task) bool { return t.Status.State == state })
	}
	switch {
	case isRunningJob:
		return ", waiting for the job to finish"
	case isIn(swarm.TaskStatePreparing):
		return ", waiting for its image and volumes"
	case isIn(swarm.TaskStateStarting) && spec.TaskTemplate.ContainerSpec.Labels[labelspec.PostStart] != "":
		return ", waiting for its post_start hooks, its ports or its health check"
	case isIn(swarm.TaskStateStarting):
		return ", waiting for its ports or its health check"
	case isUnproven:
		return ", checking its responses"
	}
	return ""
}
