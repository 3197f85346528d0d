// Package containers runs the node's containers.
//
// Every container has a small process of its own as its parent, the shim. It writes
// the log and keeps the exit status while the node's process is not there. [Engine]
// starts shims, waits for their containers to end, and finds them again after a
// restart: a container never ends because the node's process did.
//
// Creating a container and joining one need a process of their own: they are in
// exec/reexec. This package uses libcontainer for what an existing container needs:
// signals and pause. It does not fetch images and does not make networks, see [Images]
// and [netconf.Networks].
//
// This package has the life of a container: its locks, its state and the order of the steps.
// The steps themselves are in the packages below it, which work on a copy of the container's
// record and never take its locks, except to read it through [record.Live].
//
// # Start
//
// The engine writes the container's hosts, hostname and resolv.conf, has the network
// namespace made, makes the specification, and starts the shim with its run directory,
// its log directory, a listening socket and the job of the creator. The shim gets one
// connection for the engine and one for each client that waits to be attached, so these
// miss no output.
//
// A few containers are made at a time, in proportion to the processors: hundreds at once
// would all run into their time limits (see [Engine.StartInTurn]). What a failed start
// left behind is killed by its cgroup before the next one.
//
// # End
//
// The connection to the shim tells of the end within a millisecond; the file "exit" is
// for a node that was not there. A removal by force interrupts a start or a stop that is
// under way, and a stop with less time shortens one with more. A client that waits for a
// container is told of its next end, also if it is restarted.
//
// # Restart of the node
//
// The next process reads the records, dials the socket of each run directory, and finds
// a shim (it is adopted), an exit file (the container ended meanwhile: its events are
// published now), or neither (exit code 255). Processes, mounts and directories that
// belong to no record are removed.
//
// # Networks
//
// A container is on one of the node's own networks and on any number of the swarm's. A
// task's overlays come with its assignment. Those of a standalone container are requested
// from the managers at each start and released at its end. Both go to
// [netconf.Networks] as one endpoint, and come back as one attachment, from which inspect,
// hosts and resolv.conf are made.
//
// Devices are named in this order: overlays as the service or the user names them,
// the bridge, the routing mesh. The file hosts has the container's addresses on overlays, or
// the bridge's if it is on none.
//
// The file startqueue.go limits how many containers start at a time.
//
// The part in describe*.go converts a container's record and status to the types of the Engine API. It
// is pure.
package containers
