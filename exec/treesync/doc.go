// Package treesync copies the directory tree of a volume: to another node (Send, Receive), or into a mirror, which is a
// directory on the same node that holds a point-in-time snapshot of the volume (Snapshot). Each sync of a copy
// transfers only the changes. DESIGN.md has the protocol and the invariants.
//
// A copy in dir has its bookkeeping in StateDir(dir), on the same file system: a note that marks the copy as complete, a
// manifest by which unchanged files are skipped, and a journal of pending changes. Rename or delete the two directories
// together. The caller must let only one call at a time write to a dir.
//
// replica*.go is the receiving side, which plans a sync and applies it. earlier*.go keeps the states that syncs
// replace. record*.go is the format of both the connection and the bookkeeping files: a stream of checksummed records.
package treesync
