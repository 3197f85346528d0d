// Package writes tracks changes to a directory tree with the kernel's help, so that a sync does not have to read the
// whole tree.
//
// A [Tracer] learns from the tracepoints of ext4 which bytes of a [File] were written. A [Watch] learns from inotify
// which paths may have changed, on any file system. Both may report more than has changed, and both signal when they
// may have missed something. DESIGN.md explains why they never miss a change silently.
package writes
