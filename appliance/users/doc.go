// Package users signs, lists and revokes the client certificates of a swarm's users, and tells each node which
// certificates to accept.
//
// The swarm's state has the authority that signs the users' certificates (a secret), the authority that signs the
// nodes' certificates and that the users' Docker contexts trust, the list of certificates, and the revocations. The
// list is only for display and for announcing their ends: a certificate works whether or not it is there.
//
//   - view*.go: the leader derives from the state a view, the settings for one node.
//   - access*.go: a node keeps that view on its disk, so that it can admit an admin while it is locked, and asks the
//     leader before it admits anybody else.
//   - takeover.go: managers copy into the state the settings that earlier versions kept on single nodes.
//   - uses.go: workers tell the leader which certificates are in use.
//   - revocation*.go: each node has a copy of the revocations, which only grows.
//
// Below the format level [object.AccessFormat] the state has only the secret and the revocations. Nodes then admit
// users by their node files alone, and without asking.
package users
