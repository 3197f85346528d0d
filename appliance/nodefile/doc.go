// Package nodefile changes the node file while the node runs, and keeps its history.
//
// A change must not lock the operator out. So it is first on trial: the node runs with it, but it
// is stored only in memory. It reaches the disk when a client has reached the node again and
// confirms it. A timeout, a crash and a power cut all end with the former file.
//
// A file that was changed by hand has no trial. If the node cannot start with it, the node starts
// with the last good one, and reports that. A file is good once the node has answered with it.
//
// The file flaws.go records the parts of the node file that the node could not apply. Such a flaw does
// not end the node, because its API is the way to correct the file.
package nodefile
