// Package admin controls access to the admin API. It opens the listeners (Unix
// socket, vsock, TCP with mutual TLS), identifies the caller, checks its role
// against the route, limits the request's body, and writes an audit log of every
// requested change. The log's records are encrypted, and each contains the hash of the
// previous one, so that a missing or altered record is detected.
//
// Invariants: a request that matches no route gets 404; every route has a role; a
// request to a route that changes something leaves exactly one audit record, even
// if it was denied.
//
// The handlers of the routes are in package engine.
package admin
