// Package procs finds, signals, kills and limits the processes of a container. It finds them
// through the container's cgroup, so that this works even if the record or the runtime's state
// is damaged.
//
// The part in shims*.go is the node's end of its shims: it starts them outside the node's cgroup, and
// copies data between them and clients. Package exec/shim has the program and its protocol.
//
// The part in nodecgroup*.go manages the cgroups that belong to the node and not to one container: the
// parent of all containers, those of the shims and the proxy, and that of the node's own process.
package procs
