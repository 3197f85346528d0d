// Package volumes is the leader's loop for the volumes of the swarm. It moves them, keeps their
// standby copies, backs them up, restores them and removes them.
//
// The record of a volume has its desired state, and the inventories of the nodes have the actual one. From
// these, one pure function decides on changes of the records (round.decide), and another on steps,
// which are requests to nodes (round.steps). Each step runs in a goroutine and writes its result
// into the record. A new leader therefore needs nothing but the records and new inventories.
//
// A move has these phases:
//
//	copying ──► copied ──► stopping ──► sent ──► new home, next epoch ──► activated
//	tasks run              tasks stop, and       one transaction           tasks start
//	                       the home is closed
//
// Volumes that a task mounts together wait for each other in copied and sent. Any failure before
// the transaction opens the old home again, in a new epoch, which makes late requests for the move
// void. After it, the volume goes back if its tasks do not start (arrival.go).
//
// Whose data is the newest is decided by the lineages on the disks, not by the record
// (standing.go, doubts.go). tidy.go has every decision to delete or set aside. DESIGN.md has the
// states and transitions as tables.
package volumes
