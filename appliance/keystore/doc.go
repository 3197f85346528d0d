// Package keystore implements autolock: it unlocks a node's keystore, and changes the key that locks it. The keystore
// (package pki/identity) is the file with the keys that encrypt the node's other files. In a swarm with autolock, a
// manager's keystore is itself encrypted with the swarm's unlock key.
//
// The files unlock*.go open a locked keystore, either with a key that an operator enters ([Lock]), or with a copy
// that the node's previous process passed on or saved ([Open]).
//
// rotation.go locks the keystore with the swarm's unlock key, and re-encrypts the node's files whenever that key
// changes.
package keystore
