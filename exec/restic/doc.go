// Package restic makes and restores backups in the repository format of the program restic.
//
// A repository is valid for restic at every moment: packs are written before the index that names
// them, and the snapshot last. Removal goes the other way. All that is read is verified.
//
// The part in nodes*.go turns files into the nodes of restic's trees, and nodes into files.
//
// Every call names one entry of an open directory and follows no link. No entry is ever replaced.
// So no tree, however it was made, reads or writes outside the directory that it starts from.
package restic
