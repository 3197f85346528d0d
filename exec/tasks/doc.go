// Package tasks runs the tasks that are assigned to this node as containers: it pulls the image,
// expands templates, adds secrets and configs, publishes ports, and starts, supervises, stops and
// removes the container.
//
// Every method of a [Controller] may be called again after a restart of the node, and continues
// from the current state: the container is found by the task's name. The agent decides when a
// method is called.
//
// A task with a health check is running when it is healthy. Without one, it is running when it
// listens on all TCP and UDP ports that it publishes, after ten seconds at the latest. From then on
// it gets connections.
//
// The files serving*.go detect whether a container is serving its ports, without running anything inside the container.
//
// The kernel's socket tables show the addresses on which the container listens. Only HTTP ports are also probed with a
// connection, because other servers log a connection that sends nothing as an error, or exit after one.
package tasks
