// Package fileaccess reads and writes the files of containers and volumes from outside.
//
// The part in layer*.go works on a container's root file system from outside: it makes the container's
// own layers, mounts them while the container is stopped, measures them, and copies files in and out.
//
// The file volume.go reads and writes the files of a node's volumes without a container.
package fileaccess
