// Package imagehost shares images between the nodes of a swarm. An image that was built or loaded on one node is in no
// registry, so the nodes must get it from each other. The package transfers such images, keeps the leader's index of
// which node has which, and removes unused images.
//
// # Transfers
//
// The files share*.go transfer images over the control port. A node requests a blob from the leader by its digest.
// The leader sends its own copy, or relays that of a node that has the image, over a stream that this node opened:
//
//	node ── GET /blobs/{digest} ──► manager that leads ── the same ──► node that has it
//	     ── POST /lookup ─────────► index of images
//
// Every node may read every blob of every image in the swarm if it knows the digest, and no other file of a node.
// No blob is buffered as a whole. The relay does not verify blobs: the node that requested one does.
//
// The relay buffers 256 KiB per transfer. It allows 128 transfers at a time, 6 for one node and 8 from one. Blobs
// have connections of their own: four stalled transfers would fill the window of the session's connection and block
// heartbeats.
//
// If a tag exists both on a worker and in a reachable registry, the registry wins. Otherwise an intruder on one worker
// could have their image run on managers. Only a tag that was made on a manager takes precedence over the registry; see
// package imagetag.
//
// # The index
//
// The files index*.go keep the index while this manager leads. It holds only what the nodes report in their
// sessions: it is empty when a term begins, and a node's images are dropped with its session. Reports are limited in
// size and their form is checked, but they may be false. That is harmless for digests, because contents are verified
// when they are fetched. For names see [Index.Lookup].
//
// Until all nodes have reported to a new leader, or 5 s have passed, an unknown digest is unavailable, not missing,
// and the node repeats its request.
//
// # Copies
//
// The files copies*.go keep the image of each service on two of the nodes that could run it. The leader compares the
// services with the index, and asks a node to fetch what is missing, with the request that prepares the standby of a
// volume. It stores nothing. Other holders still serve the image but do not count: a drained node may be about to
// leave. The image of the next rollback is kept in the same way, for as long as a node has it.
//
// # Removing unused images
//
// The files gc*.go offer unused images to package room, which decides when to delete them. The node knows where an
// image came from and which containers use it. The leader knows which services and releases refer to it, and which
// other nodes have it. Nothing is removed without a reply from the leader.
package imagehost
