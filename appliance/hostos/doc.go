// Package hostos is the node's side of the OS image. It reports what the first process has
// found, and installs, updates, restarts and resets the machine. On other systems [Open]
// returns nil and the other functions find nothing.
//
// The file reserve.go keeps room on the data partition for skep os debug. The OS image has no other
// way to remove files that fill its disk, and a container cannot start on a full one.
//
// The part in maintenance*.go takes a node out of service before its machine restarts, and puts it
// back afterwards. A manager drains the node and records its former availability in a label.
package hostos
