package object

// Serving says what a task was last seen to serve. A task that is shut down keeps it, because its
// successor has to serve no more than it did.
type Serving string

// What a task may serve.
const (
	// ServesAsAsked is that of a task that is not known to lack a routed or published port.
	ServesAsAsked Serving = ""
	// ServesNotYet is that of a starting task that waits only for its ports: its container runs, and
	// has passed its health check if it has one.
	ServesNotYet Serving = "not-yet"
	// ServesSomePorts and ServesNoPorts are those of a task that runs although it lacks ports.
	ServesSomePorts Serving = "some-ports"
	ServesNoPorts   Serving = "no-ports"
	// ServesRequests is that of a task whose first requests give its update no reason to wait.
	ServesRequests Serving = "requests"
)

// LacksPorts reports whether the task has run without serving all of its ports.
func (s Serving) LacksPorts() bool { return s == ServesSomePorts || s == ServesNoPorts }

// Message returns the status message of a task that serves s.
func (s Serving) Message() string {
	switch s {
	case ServesNotYet:
		return messageServesNotYet
	case ServesSomePorts:
		return messageServesSome
	case ServesNoPorts:
		return messageServesNone
	case ServesRequests:
		return messagePassed
	default:
		return messageStarted
	}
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
