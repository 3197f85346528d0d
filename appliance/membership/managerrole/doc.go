// Package managerrole is what a node runs in addition while it is a manager: a replica of the
// store, the routes of the control port and, while it leads, the manager's loops and the CA.
//
// Package membership opens a [Role] when the node's certificate is a manager's, and decides what
// follows when the role ends. The role reaches the membership only through [Session].
//
// The file announcement.go has the datagram by which nodes find managers that have moved.
//
// After a recovery or new leases, the managers may have addresses that no node knows. So a manager
// sends a datagram to the nodes that it misses and to its link, and a node that has lost its
// managers listens for one. The datagram proves nothing: the node uses its source
// address only if a manager's certificate of its own swarm is shown there.
//
// The file founding.go makes a new swarm in memory: its certificate authority, the identity of its
// first manager and its first objects, with Swarm's defaults.
//
// The part in raftdir*.go manages the directories of a manager's replicas: the one in use, those that
// were set aside as damaged, and those of earlier swarms. Raft data may be the only copy of a swarm's
// state, so it is renamed, and not removed, unless it is known to be obsolete.
//
// The part in swarmbackup*.go writes and reads the content of a swarm's backup, and prepares a restore
// in memory. Package pki/backup seals the file; package membership writes the result to the disk.
package managerrole
