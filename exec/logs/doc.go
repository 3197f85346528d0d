// Package logs reads the output of a container from the files that its shim writes: "log", the
// current one, and the older "log.1", "log.2", ….
//
// It yields each record once and in order, also when the shim rotates the files while it follows. Only a reader that is
// slower than the rotation of all files misses some. It skips text that is not a valid record, which a power cut may
// leave. It finds its place again by inode, waits for changes with inotify, and reads a tail from the end.
//
// A [Forwarder] reads each line once, even across restarts of the node. A [Compressor] replaces older files with
// gzipped files of the same names; readers recognise them by their first record.
//
// The file worker.go sends a container's log files to its log driver and compresses them, in the
// background.
//
// The files driver*.go send the lines of a container to syslog, journald, GELF and Fluentd, with the fields that
// Docker's drivers of these names send.
//
// The drivers have no buffer: a line is sent again until the receiver accepts it, and the following ones wait in the
// container's log files (see exec/logs).
//
// The files kept*.go keep the logs of tasks whose containers are gone, so that a crash can be read after the task has
// left its service's history.
//
// Each log is a directory with the task's ID as its name. It is the container's own, renamed, with
// one more file that describes the task. Nothing is synced: a power cut may cost the newest logs.
package logs
