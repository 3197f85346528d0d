// Package nodefile changes the node file, the node's configuration, while the node runs, and keeps its history.
//
// A change must not lock the operator out. So it is first on trial: the node runs with it, but it is stored only in
// memory. It reaches the disk when a client has reached the node again and confirms it. After a timeout, a crash or a
// power cut, the node has the former file again.
//
// A file that was edited by hand has no trial. If the node cannot start with it, the node starts with the last good
// one, and reports that. A file counts as good once the node has answered a request while using it.
//
// A flaw is a part of the file that the node could not apply (flaws.go). It is reported, but does not end the node,
// because the node's API is the way to correct the file.
package nodefile
