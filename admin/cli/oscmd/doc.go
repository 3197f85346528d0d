// Package oscmd is skep os: the commands that update, restart and install the OS
// image. The nodes do the work; the commands send requests and show the replies.
//
// The file rolling.go decides which node of a swarm gets an update of its operating system next. It is
// a pure function of the nodes' states, so an update can be interrupted and started again at any time:
// nodes that are done are skipped.
//
// The order is workers, managers, the leader; one node at a time. A node is done when it runs the update, keeps it, and has its tasks again.
package oscmd
