package object

import "github.com/moby/moby/api/types/swarm"

// The status messages of a running or stopped task that was not seen to serve all of its routed and
// published ports.
const (
	MessageServesSome = "started, but it does not listen on all of its ports"
	MessageServesNone = "started, but it listens on none of its ports"
)

// LacksPorts reports whether a status has one of those messages.
func LacksPorts(s swarm.TaskStatus) bool {
	return s.Message == MessageServesSome || s.Message == MessageServesNone
}

// MessageFailsRequests is the status message of a running task that an update counts as failed,
// because it answers with server errors. Its error has the numbers.
const MessageFailsRequests = "started, but it fails its requests"

// The errors of a running task for whose next answers its update waits.
const (
	ErrorSilent   = "it has been sent requests, and has answered none"
	ErrorDoubtful = "some of its first requests have failed"
)

// InDoubt reports whether a task runs, and its update waits for its next answers.
func InDoubt(s swarm.TaskStatus) bool {
	return s.State == swarm.TaskStateRunning && (s.Err == ErrorSilent || s.Err == ErrorDoubtful)
}

// Await is what a task has to serve before it counts as running, because the task that it replaces
// in an update did.
type Await struct {
	TCP, UDP []uint16 `cbor:",omitempty"`
	// Any is set if one of the ports is enough.
	Any bool `cbor:",omitempty"`
}

// Check is a request that a task has to answer well before it counts as running.
type Check struct {
	Port uint16
	// Host is that of the request, and Path may have a query.
	Host, Path string
	// Protocol is http, h2c or https.
	Protocol string
}
