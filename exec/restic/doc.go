// Package restic makes and restores backups in the repository format of the program restic.
//
// Files are cut into blobs, which are encrypted and stored in pack files. Index files say which pack has which blob. A
// snapshot is one backup, and refers to a tree of nodes, one node for each file or directory.
//
// A repository is valid for restic at every moment: packs are written before the index that names them, and the snapshot
// last. Removal goes in the opposite order. Everything that is read is verified.
//
// nodes*.go converts between files and nodes. There, every system call names one entry of an open directory and follows
// no link, and no entry is ever replaced. So not even a forged tree can read or write outside the directory that it
// starts from.
package restic
