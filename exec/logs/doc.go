// Package logs reads the output of a container from the files that its shim writes: "log", the
// current one, and the older "log.1", "log.2", ….
//
// It yields each record once and in order, also when the shim rotates the files while it
// follows. Only a reader that is slower than the rotation of all files misses some. It skips
// text that is no record, which a power cut may leave. It finds its place again by inode, waits
// for changes with inotify, and reads a tail from the end.
//
// A [Forwarder] reads each line once over all runs of the node. A [Compressor] replaces older
// files by gzip of the same names; readers recognise them by their first record.
package logs
