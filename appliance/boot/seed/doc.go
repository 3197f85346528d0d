// Package seed reads the configuration that a machine of the OS image is given from outside, as cloud-init does: its
// node file (Skep's configuration file), the files beside it, and the host name and network that a hypervisor or
// cloud assigns.
//
// Each source, such as a drive or a metadata service, is a function. The caller chooses their order, mounts drives,
// and validates the node file. All input has a size limit. If a part of a source cannot be used, it becomes a
// warning, and the rest is still used.
//
// The file origin.go decides which source provides the node file. The node file is stored on the partition
// SWARM-CONFIG. If an operator put it there, no other source replaces it. Otherwise it is a copy from the first
// source that has one. When that source's file changes, only those changes are applied to the copy. A change made
// through the API therefore survives a reboot, and unrelated changes of the source. The copy also stays when the
// source's drive is removed.
//
// The last host name and network that a source has given are kept in the same way.
package seed
