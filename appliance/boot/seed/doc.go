// Package seed reads what a machine is given from outside: its node file, the files
// beside it, and the host name and network that a hypervisor or cloud assigns.
//
// Each source is a function. The caller chooses their order, mounts drives, and validates
// the node file. All input has a size limit. A part of a source that cannot be used does
// not hide the rest: it becomes a warning.
//
// The file origin.go decides which of the sources of a node file counts.
//
// The node file is on the partition SWARM-CONFIG. If somebody put it there, no other source replaces
// it. Otherwise it is a copy from the first source that has one. When that source's file changes,
// the same changes are made in the copy. So a change through the API outlasts a reboot and other
// changes of the source, and so does the file when its drive is removed.
//
// The last host name and network of a source are kept likewise.
package seed
