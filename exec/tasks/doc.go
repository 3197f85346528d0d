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
// The part in serving*.go finds out whether a container serves its ports, without a program in its
// image.
//
// The kernel's tables say at which addresses it listens. Only ports that speak HTTP are also
// connected to: other programs count a connection that says nothing as an error, or end after one.
package tasks
