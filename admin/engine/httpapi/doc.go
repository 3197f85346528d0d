// Package httpapi is the HTTP plumbing of the Engine API: routes, API versions, bodies and
// queries, errors, and the replies that stream (progress, logs, hijacked connections).
//
// It knows Docker's wire formats, but no containers and no swarm. A [Handler] returns an error,
// and the [Router] turns its kind into the status of the reply.
//
// The file filters.go reads the filters parameter of the Engine API's lists.
//
// It reads both encodings that clients send, {"key":{"value":true}} and
// {"key":["value"]}. Each list checks which keys it has.
//
// The part in jsonbody*.go reads the JSON of a request, within the limits that hold for every kind of
// object.
//
// A few bytes of JSON can stand for a large struct. So the text is first scanned along the type that
// it is for, which builds no values, and decoded only if it is within the limits.
//
// Keys that the type does not have are ignored, because newer clients send them. A key that comes
// twice is refused, also in upper and lower case: another parser might read the other value.
package httpapi
