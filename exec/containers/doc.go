// Package containers runs the node's containers.
//
// Every container has a small process of its own as its parent, the shim. It writes the log and keeps the exit status
// while the node's process is not running. [Engine] starts shims, waits for their containers to exit, and finds them
// again after a restart: a container never stops because the node's process has exited.
//
// Creating a container and joining one need a process of their own: they are in
// exec/reexec. This package uses libcontainer for what an existing container needs:
// signals and pause. It does not fetch images and does not make networks, see [Images]
// and [netconf.Networks].
//
// This package manages the lifecycle of a container: its locks, its state and the order of the steps. The steps
// themselves are in the packages below it, which work on a copy of the container's record and never take its locks,
// except to read it through [record.Live].
//
// # Start
//
// The engine writes the container's hosts, hostname and resolv.conf, has the network
// namespace made, makes the specification, and starts the shim with its run directory,
// its log directory, a listening socket and the job of the creator. The shim gets one
// connection for the engine and one for each client that waits to be attached, so these
// miss no output.
//
// Only a few containers are created at a time, in proportion to the number of CPUs: hundreds at once would all run into
// their time limits (see [Engine.StartInTurn]). What a failed start left behind is killed by its cgroup before the next
// one.
//
// # Exit
//
// The connection to the shim reports an exit within a millisecond. The file "exit" records it for a node process that
// was not running at the time. A forced removal interrupts a start or a stop in progress, and a stop with a shorter
// timeout shortens one with a longer timeout. A client that waits for a container is told of its next exit, even if the
// container is then restarted.
//
// # Restart of the node
//
// The next process reads the records, dials the socket of each run directory, and finds a shim (it is adopted), an exit
// file (the container exited meanwhile: its events are published now), or neither (exit code 255). Processes, mounts
// and directories that belong to no record are removed.
//
// # Networks
//
// A container is on one of the node's own networks and on any number of the swarm's. A task's overlays come with its
// assignment. Those of a standalone container are requested from the managers at each start and released when it exits.
// Both go to [netconf.Networks] as one endpoint, and come back as one attachment, from which inspect, hosts and
// resolv.conf are made.
//
// Devices are named in this order: overlays as the service or the user names them,
// the bridge, the routing mesh. The file hosts has the container's addresses on overlays, or
// the bridge's if it is on none.
//
// The file startqueue.go limits how many containers start at a time.
//
// The files describe*.go convert a container's record and status to the types of the Engine API. They do no I/O.
package containers
