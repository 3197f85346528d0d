// Package shim is the parent process of each container.
//
// A shim keeps the output and the exit status of its container when the node's process exits, is killed or is replaced.
// It is written in C and runs from a constructor, before the Go runtime starts, so that it needs only about 100 kB of
// memory.
//
// [Start] starts a shim. The shim forks: the child, the creator, continues into Go code, creates the container from its
// job, and exits ([Creating] is true there). The container's process is then an orphan and becomes the child of the
// shim, which is a subreaper. [Dial] connects to a shim of an earlier run of the node. An exec has a shim of its own,
// with another job.
//
// A shim's files are in its run directory: "pid" and "exit" (see [ReadPID] and [ReadExit]), "err", and the socket
// "attach". Each packet on the socket is a one-letter type followed by data. A shim reads no more output until every
// client has received the previous chunk: a slow client slows its container down, and neither the client nor the log
// loses output.
//
// A shim also kills its container when the lease of one of its volumes expires: see [Fence].
package shim
