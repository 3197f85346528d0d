// Package users signs, lists and revokes the client certificates of a swarm's users, and tells each node which
// certificates to accept.
//
// The swarm's state has the CA that signs the users' certificates (a secret), the CA that signs the
// nodes' certificates and that the users' Docker contexts trust, the list of certificates, and the revocations. The
// list is only for display and for expiry warnings: a certificate works whether or not it is listed.
//
//   - view*.go: the leader derives each node's access settings, called its view, from the state.
//   - access*.go: a node keeps that view on its disk, so that it can admit an admin while it is locked, and asks the
//     leader before it admits anybody else.
//   - takeover.go: managers copy into the state the settings that are only in their own files.
//   - uses.go: workers tell the leader which certificates are in use.
//   - revocation*.go: each node has a copy of the revocations, which only grows.
package users
