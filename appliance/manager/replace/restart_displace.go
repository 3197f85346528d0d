package replace

import (
	"time"

	"skep/store/object"
)

// Displace marks a task that has to stop because of a swarm volume. However it ends, that
// is no failure: it is replaced at once, whatever the policy says, and is no attempt.
func Displace(t *object.Task, now time.Time) {
	t.Status.Timestamp = now
	t.Explain(object.ReasonDisplaced, "")
}

// Displaced reports whether a task was displaced.
func Displaced(t *object.Task) bool { return t.Reason == object.ReasonDisplaced }
