package replace

import (
	"time"

	"skep/store/object"
)

// msgDisplaced marks a task that was stopped because of a volume of the swarm.
const msgDisplaced = "stopped because its volume moves or changes"

// Displace marks a task that has to stop because of a volume of the swarm. However it ends, that
// is no failure: it is replaced at once, whatever the policy says, and is no attempt.
func Displace(t *object.Task, now time.Time) {
	t.Status.Timestamp, t.Status.Message = now, msgDisplaced
}

// Displaced reports whether a task was displaced.
func Displaced(t *object.Task) bool { return t.Status.Message == msgDisplaced }
