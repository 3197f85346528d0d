// Package hostos is the node's side of the OS image, on which Skep is the whole system. It reports what the first
// process (PID 1, package boot) has found out about the machine, and installs, updates, restarts and resets the
// machine. On other systems [Open] returns nil, and the other functions return empty results.
//
// The file reserve.go keeps space on the data partition for "skep os debug", which starts a container with a shell.
// The OS image has no other way to remove files that fill its disk, and a container cannot start on a full one.
//
// The files maintenance*.go take a node out of service before its machine restarts, and put it back afterwards. A
// manager drains the node and records its former availability in a label.
package hostos
