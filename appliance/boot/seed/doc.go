// Package seed reads what a machine is given from outside: its node file, the files
// beside it, and the host name and network that a hypervisor or cloud assigns.
//
// Each source is a function. The caller chooses their order, mounts drives, and validates
// the node file. All input has a size limit. A part of a source that cannot be used does
// not hide the rest: it becomes a warning.
//
// The file origin.go decides which source provides the node file, as follows.
//
// The node file is on the partition SWARM-CONFIG. If an operator put it there, no other source replaces
// it. Otherwise it is a copy from the first source that has one. When that source's file changes, only
// those changes are applied to the copy. A change through the API therefore survives a reboot, and
// unrelated changes of the source. The copy also stays when the source's drive is removed.
//
// The last host name and network that a source has given are kept in the same way.
package seed
