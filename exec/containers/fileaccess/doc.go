// Package fileaccess reads and writes the files of containers and volumes from the node, without running a process in a
// container.
//
// For containers (layer*.go), it makes a container's own layers, mounts them while the container is stopped, measures
// them, and copies files in and out.
//
// For volumes, it copies files in and out, and fills a new volume with a directory of a Compose project (volume.go). It
// records which version of that directory the volume got (version.go), and applies a later version if nothing has
// written to the volume since (update.go).
package fileaccess
