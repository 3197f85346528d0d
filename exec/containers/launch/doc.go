// Package launch prepares the start of a container's processes: their jobs and their mounts.
//
// The part in jobs*.go builds the jobs for the processes that create and enter a container. It looks
// up on the machine what the pure package runspec needs for a specification: kernel features, devices,
// and the namespaces of other containers.
//
// The part in mounts*.go resolves the binds, volumes and tmpfs mounts of a request, and prepares them
// for each start.
package launch
