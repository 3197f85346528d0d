// Package launch prepares the start of a container's processes.
//
// A helper process creates or enters the container, and its input is called a job. jobs*.go builds those jobs. It looks
// up on the machine the facts that the pure package runspec needs for an OCI specification: kernel features, devices,
// and the namespaces of other containers.
//
// mounts*.go resolves the binds, volumes and tmpfs mounts of a request, and prepares them for each start.
package launch
