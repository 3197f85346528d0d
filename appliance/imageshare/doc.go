// Package imageshare transfers images between the nodes of a swarm over the control port.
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
package imageshare
