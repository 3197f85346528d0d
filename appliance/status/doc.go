// Package status gathers what "skep status" and "docker info" say about a node, and sends it to the managers.
//
// reports*.go carry each node's own problems to the managers. A node sends them to the leader when they change, when
// it has a new session, and at intervals that the leader sets. The leader keeps them in memory, so reports work on a
// full disk, cost no write, and need no stored format. Other managers ask the leader when they need them.
//
// disks*.go watch the file systems with the node's data. A failed one is reported as a problem, and also in the
// node's description, so that the leader's control loops can react to it.
//
// pulls.go remembers failed image pulls.
//
// clocks.go compares this machine's clock with those of the managers, so that a difference is reported before
// certificates fail because of it.
//
// hostinfo*.go describe the node's machine to "docker info", to the scheduler and to "skep status".
package status
