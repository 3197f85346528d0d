package object

import "slices"

// Serving says whether a task was last seen to listen on its published and routed ports. An update waits until a new
// task serves as much as the task that it replaces, so a task keeps the value after it is shut down.
type Serving string

// The values of Serving.
const (
	// ServesAsAsked means that the task is not known to lack a routed or published port.
	ServesAsAsked Serving = ""
	// ServesNotYet means that a starting task waits only for its ports: its container runs, and has passed its health
	// check if it has one.
	ServesNotYet Serving = "not-yet"
	// ServesSomePorts and ServesNoPorts mean that the task counts as running, although it listens on only some of its
	// ports, or on none.
	ServesSomePorts Serving = "some-ports"
	ServesNoPorts   Serving = "no-ports"
	// ServesRequests means that the task's first HTTP requests give its update no reason to wait.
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

// Served is what a task's node has last seen it serve.
type Served struct {
	// Ports are the TCP ports on which it listens for other containers, sorted.
	Ports []uint16 `cbor:"1,keyasint,omitempty"`
	// IsClosed is set if it exposes a port and listens on none, like a database that is still setting itself up.
	IsClosed bool `cbor:"2,keyasint,omitempty"`
	// Response is the worst on any of its routes.
	Response Response `cbor:"3,keyasint,omitempty"`
}

// IsZero reports whether nothing is known.
func (s Served) IsZero() bool { return s.Equal(Served{}) }

// Equal reports whether s and o say the same.
func (s Served) Equal(o Served) bool {
	return slices.Equal(s.Ports, o.Ports) && s.IsClosed == o.IsClosed && s.Response == o.Response
}

// Response classifies the response of a task to a request that its node has sent for a route.
type Response int

// The values of Response, from the best to the worst. They are stored.
const (
	// NotAsked means that the task has no route, or that its health check decides.
	NotAsked Response = iota
	// RespondsWell is any status below 500.
	RespondsWell
	// RespondsUnavailable is 503. A program sends that while it warms up, or cannot reach its database.
	RespondsUnavailable
	// RespondsBadGateway is 502 or 504. A web server sends that while the program behind it starts.
	RespondsBadGateway
	// RespondsWithError is any other status from 500.
	RespondsWithError
	// RespondsNot means that the connection has ended without a response, or is still waiting for one.
	RespondsNot
)

// IsError reports whether r is a server error.
func (r Response) IsError() bool { return r >= RespondsUnavailable && r <= RespondsWithError }

// Await lists the ports that a new task must serve before it counts as running, because the task that it replaces in an
// update did. The node ignores those that the new task does not declare. On the port of a route, to serve is to respond.
type Await struct {
	TCP, UDP []uint16 `cbor:",omitempty"`
	// Any is set if one of the ports is enough.
	Any bool `cbor:",omitempty"`
}

// Check is an HTTP request that a task must answer with a status below 400 before it counts as running.
type Check struct {
	Port uint16
	// Host is that of the request, and Path may have a query.
	Host, Path string
	// Protocol is http, h2c or https.
	Protocol string
}
