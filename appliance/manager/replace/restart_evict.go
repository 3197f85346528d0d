package replace

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// Evict stops a task whose node no longer suits it. The task becomes rejected only when
// its node has reported its end: until then it may run, and is not replaced.
func Evict(t *object.Task, now time.Time) {
	t.DesiredState = swarm.TaskStateShutdown
	t.Status.Timestamp = now
	t.Explain(object.ReasonEvicted, "")
	t.AppliedAt = now.UnixNano()
}

// Evicted reports whether a task was evicted.
func Evicted(t *object.Task) bool { return t.Reason == object.ReasonEvicted }

// Reported returns the status to store for a task whose node reported status. An evicted
// task keeps its message, and ends as rejected. A displaced one keeps its message. One that runs keeps
// what the judge has found: its node knows nothing of that, and reports again to each new leader.
func Reported(t *object.Task, status object.TaskReport) object.TaskReport {
	runsOn := status.State == swarm.TaskStateRunning && status.Err == ""
	hasVerdict := runsOn && t.Reason == object.ReasonFailsRequests
	switch {
	case Displaced(t):
		status.Message = t.Status.Message // what it has served stays in the report, for its successor
	case hasVerdict:
		status.Message, status.Served = t.Status.Message, t.Served
	}
	if hasVerdict || runsOn && t.Reason.InDoubt() {
		status.Err = t.Status.Err
	}
	if !Evicted(t) {
		return status
	}
	status.Message, status.Served, status.Err = t.Status.Message, t.Served, t.Status.Err
	if object.Ended(status.State) {
		status.State = swarm.TaskStateRejected
	}
	return status
}
