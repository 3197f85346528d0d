// Package appliance makes a node out of the parts of the other packages and
// runs it. [Run] opens them in order and runs them as one group, whose first failure
// ends all; the list is in node.go.
//
//   - config: the node file; base: what parts without a swarm share
//   - membership: whether the node is in a swarm, and as what; it drives agent and manager
//   - agent: the worker: a session with the leader, and a state machine for each task
//   - manager: the leader's loops: orchestrator, scheduler, allocator, dispatcher, …
//   - wire: messages between nodes; wire/control: the port that they go through
//   - dataplane: joins what net/* does into the networks of the node's containers
//   - imagegc: removes unused images from a disk that fills up
//   - imageshare, logstream, standalone: images, logs and standalone containers over nodes
//   - pool: all nodes as one Docker host
//   - boot, upgrade: the machine below, where it runs the OS image
package appliance
