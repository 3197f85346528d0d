// Package identity stores a node's identity on disk: its IDs, its certificate and private key, the root CAs that it
// trusts, and the keys that encrypt ("seal") all its other files. The entry points are [Open] and, with autolock,
// [Unlock].
//
// All of this is in one encrypted file, the keystore, so that its parts are always consistent. The file is replaced
// atomically: after a crash it holds the state from either before or after an update, and an update that has returned
// is durable. The key that encrypts the keystore (the KEK) is normally in a file next to it. With autolock the KEK is
// the swarm's unlock key, which the operator keeps instead.
//
// Package pki creates and verifies the certificates.
package identity
