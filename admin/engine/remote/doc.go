// Package remote forwards API requests from a manager to other nodes, so that commands such as docker exec work
// for a container on any node.
//
// A [Locator] finds the node of a container or an exec, a [Client] forwards the request, and the
// [Gate] on that node decides whether to accept the request from a manager.
package remote
