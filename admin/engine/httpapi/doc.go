// Package httpapi is the HTTP plumbing of the Engine API: routes, API versions, bodies and
// queries, errors, and the replies that stream (progress, logs, hijacked connections).
//
// It knows Docker's wire formats, but no containers and no swarm. A [Handler] returns an error,
// and the [Router] turns its kind into the status of the reply.
package httpapi
