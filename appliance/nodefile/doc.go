// Package nodefile changes the node file, the node's configuration, while the node runs, and keeps its history.
//
// A change must not lock the operator out, so it is first "on trial": the node runs with it, but keeps it only in
// memory. It is written to disk once a client has reconnected to the node and confirmed it. After a timeout, a crash
// or a power cut, the node is back on the previous file.
//
// A file that was edited by hand has no trial. If the node cannot start with it, the node starts with the last good
// one, and reports that. A file counts as good once the node has served a request while using it.
//
// A "flaw" is a setting that the node could not apply (flaws.go). It is reported, but does not stop the node, because
// the operator needs the node's API to correct the file.
package nodefile
