// Package hostos lets the node manage its machine when that runs Skep's OS image. It implements "skep os": it
// installs, updates, reboots and resets the machine, and reports what the init process (PID 1, package boot) has
// found out about it. On other systems [Open] returns nil, and the other functions return empty results.
//
// The file reserve.go keeps space on the data partition for "skep os debug", which starts a container with a shell.
// The OS image has no other way to remove files that fill its disk, and a container cannot start on a full one.
//
// The files maintenance*.go take a node out of service before its machine restarts, and put it back afterwards. A
// manager drains the node and records its former availability in a label.
package hostos
