// Package hostaccess prevents callers without the admin role from using options that give access to the host, such as
// bind mounts, devices and privileged containers. With those, an operator could become root on a node.
//
// Package rights decides which options those are. This package looks up the networks and volumes
// that a request names, on other nodes if necessary, and applies the decision to the caller.
package hostaccess
