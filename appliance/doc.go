// Package appliance makes a node out of the parts of the other packages and
// runs it. [Boot] opens them in order and runs them as one group, whose first failure
// ends all; the list is in node.go.
//
//   - nodefile: the node file; nodefile/convert: its sections as settings; flaws: what of it failed
//   - datadir: the data directory; reset: removes what a node has left on its machine
//   - unlock, keyrotation: a locked keystore, and changes of its key
//   - front, remount: the listeners of the admin API, and its sockets in containers
//   - membership: whether the node is in a swarm, and as what; it drives agent and manager
//   - agent: the worker: a session with the leader, and a state machine for each task
//   - manager: the leader's loops: orchestrator, scheduler, allocator, dispatcher, …
//   - wire: messages between nodes; wire/control: the port that they go through
//   - netstack: opens the network parts
//   - dataplane: joins what net/* does into the networks of the node's containers
//   - imagegc: removes unused images from a disk that fills up
//   - imageshare, logstream, standalone: images, logs and standalone containers over nodes
//   - pool: all nodes as one Docker host
//   - hostinfo, clocks, pulls, reports, monitor: facts for docker info, skep status and /metrics
//   - maintenance: drains the node before its machine restarts
//   - priority: puts the node's process before its containers
//   - boot, upgrade, hostos: the machine below, where it runs the OS image
package appliance
