package object

// The status messages of a running or stopped task that was not seen to serve all of its routed and
// published ports.
const (
	MessageServesSome = "started, but it does not listen on all of its ports"
	MessageServesNone = "started, but it listens on none of its ports"
)

// MessageFailsRequests is the status message of a running task that an update counts as failed,
// because it answers with server errors. Its error has the numbers.
const MessageFailsRequests = "started, but it fails its requests"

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
