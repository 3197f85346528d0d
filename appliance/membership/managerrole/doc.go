// Package managerrole is what a node runs in addition while it is a manager: a replica of the store, the routes of
// the control port and, while it leads, the manager's loops and the CA.
//
// Package membership opens a [Role] when the node's certificate is a manager's, and decides what follows when the
// role ends. The role reaches the membership only through [Session].
//
// The package also has four smaller parts.
//
// announcement.go lets nodes find managers that have moved. After a recovery or new DHCP leases, the managers may
// have addresses that no node knows. So a manager sends a datagram to the nodes that it misses and to its local
// network, and a node that has lost its managers listens for one. The datagram is not authenticated: the node
// connects to its source address, and stays only if it is shown the certificate of a manager of its own swarm.
//
// founding.go makes a new swarm in memory: its certificate authority, the identity of its first manager and its first
// objects, with Swarm's defaults.
//
// raftdir*.go manage the directories of a manager's replicas: the one in use, those that were renamed because they
// are damaged, and those of earlier swarms. Raft data may be the only copy of a swarm's state, so it is renamed, and
// not removed, unless it is known to be obsolete.
//
// swarmbackup*.go write and read the content of a swarm's backup, and prepare a restore in memory. Package pki/backup
// encrypts the file; package membership writes the result to the disk.
package managerrole
