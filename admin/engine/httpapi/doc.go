// Package httpapi is the HTTP plumbing of the Engine API: routes, API versions, bodies and
// queries, errors, and the replies that stream (progress, logs, hijacked connections).
//
// It knows Docker's wire formats, but no containers and no swarm. A [Handler] returns an error,
// and the [Router] turns its kind into the status of the reply.
//
// The file filters.go reads the filters parameter of the Engine API's lists.
//
// It reads both encodings that clients send, {"key":{"value":true}} and
// {"key":["value"]}. Each list route checks that it supports the keys.
//
// The files jsonbody*.go read the JSON of a request, and enforce the size limits that apply to every kind of
// object.
//
// A few bytes of JSON can decode to a large struct, so a small request could use a lot of memory. The text
// is therefore first scanned against its Go type, without building values, and decoded only if it is within the limits.
//
// Keys that the type does not have are ignored, because newer clients send them. A duplicate key
// is rejected, even if the two differ in case: another parser might read the other value.
package httpapi
