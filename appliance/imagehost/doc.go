// Package imagehost is a node's part in the swarm's images: it knows which nodes have them, passes
// them on, and removes unused ones.
//
// The part in share*.go transfers images between the nodes of a swarm over the control port.
//
// A node requests a blob from the leader by its digest. The leader sends its own copy, or
// relays that of a node that has the image, over a stream that this node opened:
//
//	node ── GET /blobs/{digest} ──► manager that leads ── the same ──► node that has it
//	     ── POST /lookup ─────────► index of images
//
// Every node may read every blob of every image in the swarm if it knows the digest, and
// no other file of a node. No blob is buffered as a whole. The relay does not verify blobs:
// the node that requested one does.
//
// The relay buffers 256 KiB per transfer. It allows 128 transfers at a time, 6 for one
// node and 8 from one. Blobs have connections of their own: four stalled transfers would
// fill the window of the session's connection and block heartbeats.
//
// A worker's tags do not count before those of a registry that answers, or an intruder on
// one worker could have their image run on managers. Only a tag that was made on a manager
// goes before the registry; see package imagetag.
//
// Most of it removes unused images from a disk that fills up.
//
// When more than 80 % of the disk is used, it removes the least recently used images until 70 %
// is reached. It keeps the images of containers, preloaded ones, those used in the last two
// minutes, and those that a service names or would name after a rollback. An image that did not
// come from a registry goes only if the leader knows another copy. Without an answer from the
// leader nothing goes. Neither does anything if the disk is full of other things: the unused
// images must take at least 1 % of it.
//
// The part in index*.go is the index of the images that the swarm's nodes have, while this manager
// leads.
//
// It holds only what the nodes report in their sessions: it is empty when a term begins,
// and a node's images are dropped with its session. Reports are limited in size and their
// form is checked, but they may be false. That is harmless for digests, because contents
// are verified when they are fetched. For names see [Index.Lookup].
//
// Until all nodes have reported to a new leader, or 5 s have passed, an unknown digest is
// unavailable, not missing, and the node repeats its request.
package imagehost
