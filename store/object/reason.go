package object

import "github.com/moby/moby/api/types/swarm"

// Reason says why a task waits, serves badly or has ended. Docker's task status has only two texts, Message and Err,
// which are for people. Code branches on the Reason instead, so that rewording a text cannot change what the swarm does.
// The values are stored, and are part of the API.
type Reason string

// The reasons.
const (
	// ReasonNone means that nothing is wrong with the task.
	ReasonNone Reason = ""
	// ReasonOther is any error that needs no special handling, such as a program's exit code.
	ReasonOther Reason = "other"

	// ReasonUnplaceable means that the task gets no node or address until something is changed.
	ReasonUnplaceable Reason = "unplaceable"
	// ReasonDelayed means that the task waits for a node or an address, and that the wait ends by itself.
	ReasonDelayed Reason = "delayed"
	// ReasonHeld means that the task waits for another service, or for the pre-deploy command. It is not stored: the API
	// derives it from their state.
	ReasonHeld Reason = "held"
	// ReasonNotServing means that the container of a starting task has run for some seconds, but does not listen on a
	// port or answer a route's check.
	ReasonNotServing Reason = "not-serving"

	// ReasonUnchecked and ReasonUnhealthy mean that a running task has not passed its health check yet, or fails it.
	// They occur only if the service's health is reported and not enforced.
	ReasonUnchecked Reason = "unchecked"
	ReasonUnhealthy Reason = "unhealthy"
	// ReasonSilent and ReasonDoubtful mean that an update waits for more HTTP responses from a new task. The task has
	// answered no request so far, or some with errors.
	ReasonSilent   Reason = "silent"
	ReasonDoubtful Reason = "doubtful"
	// ReasonFailsRequests means that an update counts a running task as failed, because it answers with server errors.
	ReasonFailsRequests Reason = "fails-requests"

	// ReasonEvicted means that the task is stopped because its node no longer meets its constraints.
	ReasonEvicted Reason = "evicted"
	// ReasonDisplaced means that the task is stopped because one of its volumes moves or gets other data.
	ReasonDisplaced Reason = "displaced"
	// ReasonLost means that the task's container has disappeared with its machine or its shim.
	ReasonLost Reason = "lost"
	// ReasonUntrustedImage means that the trust rules of the task's node refuse its image. With ReasonUntrustedName they
	// refuse every image of that repository.
	ReasonUntrustedImage Reason = "untrusted-image"
	ReasonUntrustedName  Reason = "untrusted-name"
)

// InDoubt reports whether the task's update waits for its next answers.
func (r Reason) InDoubt() bool { return r == ReasonSilent || r == ReasonDoubtful }

// LacksHealth reports whether the task runs without having passed its health check.
func (r Reason) LacksHealth() bool { return r == ReasonUnchecked || r == ReasonUnhealthy }

// TaskReport is what a node reports of a task: Docker's status, and what that has no place for.
type TaskReport struct {
	swarm.TaskStatus
	Served Served
}

// Report returns the task's last report.
func (t *Task) Report() TaskReport { return TaskReport{TaskStatus: t.Status, Served: t.Served} }

// SetReport stores a report, and derives Reason and Serving from its texts.
func (t *Task) SetReport(r TaskReport) {
	t.Status = r.TaskStatus
	t.Served = r.Served
	t.Reason = ReasonOf(r.TaskStatus)
	t.Serving = ServingOf(r.TaskStatus)
}

// SetStatus is [Task.SetReport] for a task that is not known to serve anything.
func (t *Task) SetStatus(s swarm.TaskStatus) { t.SetReport(TaskReport{TaskStatus: s}) }

// Explain sets a task's reason, and writes the matching texts into its status. detail is appended to the reason's fixed
// error text, if it has one.
func (t *Task) Explain(r Reason, detail string) {
	if t.Reason == ReasonFailsRequests {
		t.Status.Message = t.Serving.Message() // remove the message of the previous reason
	}
	t.Reason = r
	message, fixed := sentencesOf(r)
	if message != "" {
		t.Status.Message = message
		t.Serving = ServesAsAsked
		t.Served = Served{}
	}
	t.Status.Err = fixed + detail
}

// SetServing records what a running task serves.
func (t *Task) SetServing(s Serving) {
	t.Serving = s
	t.Status.Message = s.Message()
}

// sentencesOf returns the fixed texts of a reason: its status message, and the beginning of its error. Either may be
// empty.
func sentencesOf(r Reason) (message, err string) {
	switch r {
	case ReasonSilent:
		return "", errorSilent
	case ReasonDoubtful:
		return "", errorDoubtful
	case ReasonFailsRequests:
		return messageFailsRequests, ""
	case ReasonEvicted:
		return messageEvicted, errorEvicted
	case ReasonDisplaced:
		return messageDisplaced, ""
	default:
		return "", ""
	}
}
