// Package volumes is the leader's loop for the volumes of the swarm. It moves them, keeps their
// standby copies, backs them up, restores them and removes them.
//
// The record of a volume says what should be, and the inventories of the nodes say what is. From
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
// void.
//
// The loop deletes a directory only if the volume is being removed, if it is not a whole copy, or
// if it is an older copy and the home has just been seen with the data. Everything else that
// contradicts a record is set aside.
package volumes
