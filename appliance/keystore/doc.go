// Package keystore opens the keystore of a locked node, and changes the key that locks it. The keystore is the file
// with the keys that encrypt the node's other files. In a swarm with autolock, it is itself encrypted with the
// swarm's unlock key.
//
// The files unlock*.go open such a keystore: with the key that an operator enters, or with a copy of it that an
// earlier process of the node has left.
//
// The file rotation.go locks the keystore with the swarm's unlock key, and encrypts the node's files anew whenever
// that key changes.
package keystore
