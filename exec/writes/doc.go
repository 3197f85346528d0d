// Package writes lets the kernel tell what has changed in a tree, so that a copy need not read all of it.
//
// A [Tracer] learns from the tracepoints of ext4 which bytes of a [File] were written. A [Watch] learns from inotify
// which paths may have changed, on any file system. Both may name too much, and both say when they may have missed
// something. DESIGN.md has the reasons why they never name too little.
package writes
