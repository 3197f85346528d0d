// Package procs finds, signals, kills and limits the processes of a container. It finds them through the container's
// cgroup, so that this works even if the container's record or the runtime's state is damaged.
//
// A shim is the small parent process of one container (package exec/shim). shims*.go starts shims outside the node's
// cgroup, so that they outlive the node's process, and copies data between them and clients.
//
// nodecgroup*.go manages the cgroups that belong to the node and not to one container: the parent of all containers,
// those of the shims and the proxy, and that of the node's own process.
package procs
