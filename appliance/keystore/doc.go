// Package keystore opens the keystore of a locked node, and changes the key that locks it.
//
// The part in unlock*.go opens the keystore of a node whose swarm is locked: with the operator's key,
// or with a copy of it that an earlier process has left.
//
// The file rotation.go locks a node's keystore with the swarm's unlock key, and seals the node's files
// anew whenever that key changes.
package keystore
