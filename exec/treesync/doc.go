// Package treesync copies the directory tree of a volume: to another node (Send, Receive), or into
// a mirror that shows one instant (Snapshot). DESIGN.md has the protocol and the invariants.
//
// What a receiver or a mirror keeps about dir lies in StateDir(dir), on the same file system.
// Rename or delete the two together. The caller lets only one call at a time write to a dir.
//
// The part in record*.go is the format of the streams that a copy of a tree is made with: the
// connection, the plan, the journal and the manifest.
//
// A record is its length, its body and a CRC-32C of all bodies so far, so a reader notices a
// record that is damaged, missing or out of order.
//
// The part in replica*.go is the side of a copy that is written: it plans which files need work,
// applies the changes, and keeps the manifest, the journal and the note beside the data.
package treesync
