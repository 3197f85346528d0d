// Package remote is the way from a manager to other nodes.
//
// A [Locator] finds the node of a container or an exec, a [Client] passes the request on, and the
// [Gate] of that node decides whether a manager may ask for it.
package remote
