// Package users makes the certificates of a swarm's users, and lists those that a node has made or seen.
//
// The list grants nothing: a certificate works whether or not it is there. So each node keeps its
// own, outside the swarm's state, and a client puts them together.
//
// The part in revocation*.go shuts users of the admin API out of all nodes of a swarm.
//
// The swarm's list is in its store. The manager that changes it sends it to every node at once. A
// node that was away gets it from the leader with the receipt of its next report. Each node keeps a
// copy on its disk, so the list also holds while the node is locked or alone. Copies only grow.
package users
