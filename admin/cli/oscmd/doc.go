// Package oscmd implements skep os: the commands that install, update, restart and inspect machines that run Skep's
// OS image. The nodes do the work; the commands send requests and show the replies.
//
// An update of a whole swarm takes one node at a time: the workers, then the managers, and the leader last. A node
// is done when it runs the new version, will not fall back to the old one, and has its tasks again. rolling.go
// chooses the next node as a pure function of the nodes' states, so an interrupted update can be started again at
// any time: it skips the nodes that are done.
package oscmd
