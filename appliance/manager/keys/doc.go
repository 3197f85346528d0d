// Package keys creates and rotates the swarm's shared keys while this manager leads: those
// of the gossip, and those from which the IPsec keys are derived. It rotates them
// regularly, and at once when a node that held them was removed or demoted.
//
// A rotation has three steps, which are in the store ([object.KeyRing]):
//
//  1. The new key is added.
//  2. When all reachable nodes have it, or after [Wait], it is used for sending.
//  3. After another [Wait] the old keys are removed.
//
// So nodes that follow can always read each other's messages. A new leader continues a
// rotation where the last one stopped, with the times of the store.
//
// The dispatcher sends the keys to the nodes in their sessions.
//
// Rotations happen every six hours by the stored time. The transaction that removes or
// demotes a node also records the departure (Tx.Depart), so the rotation happens even if
// the leader crashes. The removed node has no session and never gets the new key. Nodes
// keep the keys in memory only.
//
// # IPsec
//
// The file ipsec.go derives the IPsec keys for the traffic between nodes on encrypted networks.
//
// Each direction between two nodes has its own key, derived from a key that only managers
// hold and from the identities of the two nodes. A node gets only the keys of its own
// pairs, so it can neither read nor forge traffic between others. Package dispatcher
// chooses the pairs, package keys rotates the managers' key.
//
// A key also changes when either node reboots. A node gets keys while it is on an
// encrypted network, and keeps them only in the kernel.
package keys
