// Package volumes is the leader's control loop for swarm volumes. A swarm volume keeps its data on one node, its home
// node. The loop moves that data to other nodes, keeps standby copies, fails over to them, makes and restores backups,
// and deletes data that is no longer needed. [Run] runs it, and [Foresee] simulates the loss of a node. DESIGN.md has
// a glossary, examples, and the states and transitions.
//
// The desired state is the volume's record in the store. The actual state is in the nodes' inventories, which are
// lists of their volume directories. Each pass of the loop compares the two, without any I/O: pass.decide returns the
// changes to the records, and pass.steps returns the steps, which are requests to nodes. Each step runs in a
// goroutine, and its result is written into the record. A new leader therefore needs nothing but the records and fresh
// inventories.
//
// A move has these phases:
//
//	copying ──► copied ──► stopping ──► sent ──► new home, next epoch ──► activated
//	tasks run              tasks stop, and       one transaction           tasks start
//	                       the home is closed
//
// Volumes that a task mounts together wait for each other in the phases copied and sent. Any failure before the
// transaction returns the volume to its old home. If that was closed, it is reopened in a new epoch, so that nodes
// refuse late requests of the move. After the transaction, the volume moves back if its tasks do not start
// (arrival.go).
//
// A record can be older than the disks, and a disk older than the record. So the history stored with each directory,
// its lineage, decides which data is the newest (compare.go, doubts.go). cleanup.go decides which directories are
// deleted, and which are kept for the user.
package volumes
