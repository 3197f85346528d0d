package object

import "github.com/moby/moby/api/types/swarm"

// Reason says why a task waits, serves badly or has ended. Code branches on it, and the sentences in
// the task's status are for people. The values are stored, and are part of the API.
type Reason string

// The reasons.
const (
	// ReasonNone is that of a task that nothing is wrong with.
	ReasonNone Reason = ""
	// ReasonOther is that of an error that no code tells from others, such as a program's exit code.
	ReasonOther Reason = "other"

	// ReasonUnplaceable is that of a task that gets no node or address until something is changed.
	ReasonUnplaceable Reason = "unplaceable"
	// ReasonDelayed is that of a task whose wait for a node or an address ends by itself.
	ReasonDelayed Reason = "delayed"
	// ReasonHeld is that of a task that waits for another service, or for the pre-deploy command. It
	// follows from the state of those, so only the API shows it.
	ReasonHeld Reason = "held"
	// ReasonNotServing is that of a starting task whose container has run for some seconds, and does
	// not serve a port or answer a route's check.
	ReasonNotServing Reason = "not-serving"

	// ReasonUnchecked and ReasonUnhealthy are those of a running task whose health is only reported.
	ReasonUnchecked Reason = "unchecked"
	ReasonUnhealthy Reason = "unhealthy"
	// ReasonSilent and ReasonDoubtful are those of a running task whose update waits for its next
	// answers: it has given none, or some with errors.
	ReasonSilent   Reason = "silent"
	ReasonDoubtful Reason = "doubtful"
	// ReasonFailsRequests is that of a running task that its update counts as failed, because it
	// answers with server errors.
	ReasonFailsRequests Reason = "fails-requests"

	// ReasonEvicted is that of a task that is stopped because its node no longer suits it.
	ReasonEvicted Reason = "evicted"
	// ReasonDisplaced is that of a task that is stopped because of a volume of the swarm.
	ReasonDisplaced Reason = "displaced"
	// ReasonLost is that of a task whose container has gone with its machine or its shim.
	ReasonLost Reason = "lost"
	// ReasonUntrustedImage is that of a task whose node refuses its image by the trust rules. With
	// ReasonUntrustedName the node refuses every image of that repository.
	ReasonUntrustedImage Reason = "untrusted-image"
	ReasonUntrustedName  Reason = "untrusted-name"
)

// InDoubt reports whether the task's update waits for its next answers.
func (r Reason) InDoubt() bool { return r == ReasonSilent || r == ReasonDoubtful }

// LacksHealth reports whether the task runs without having passed its health check.
func (r Reason) LacksHealth() bool { return r == ReasonUnchecked || r == ReasonUnhealthy }

// SetStatus gives a task a status that consists of sentences only, as a node reports it.
func (t *Task) SetStatus(s swarm.TaskStatus) {
	t.Status = s
	t.Reason = ReasonOf(s)
	t.Serving = ServingOf(s)
}

// Explain gives a task a reason, and its status the sentences for that. detail is the error, for
// the reasons that have no fixed one.
func (t *Task) Explain(r Reason, detail string) {
	if t.Reason == ReasonFailsRequests {
		t.Status.Message = t.Serving.Message()
	}
	t.Reason = r
	message, fixed := sentencesOf(r)
	if message != "" {
		t.Status.Message = message
		t.Serving = ServesAsAsked
	}
	t.Status.Err = fixed + detail
}

// SetServing records what a running task serves.
func (t *Task) SetServing(s Serving) {
	t.Serving = s
	t.Status.Message = s.Message()
}

// sentencesOf returns the message of a reason and the beginning of its error, as far as they are fixed.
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
