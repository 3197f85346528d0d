// Package dockerpath decides how to treat a bind mount of one of Docker's paths. Many tools mount Docker's socket or its
// data directory, /var/lib/docker, and a node without Docker has neither.
//
// If the path has files, or Docker is installed, it is mounted as it is. Otherwise the node's own socket and its
// directory of volumes replace Docker's, because they have the same form. Nothing else in Docker's data directory has a
// counterpart. Such a mount is refused, because the tool would get an empty directory, find nothing, and report no
// error.
package dockerpath

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

const (
	dataDir       = "/var/lib/docker"
	volumesDir    = dataDir + "/volumes"
	containersDir = dataDir + "/containers"
	// networkDB is a file that dockerd keeps in its data directory, and shows that the directory is Docker's. A folder
	// would prove nothing: a mount may have left an empty one, and even a dockerd with another
	// data directory makes the folder of this file.
	networkDB = dataDir + "/network/files/local-kv.db"
	pidFile   = "/run/docker.pid"
)

// Node has a node's counterparts of Docker's paths. The zero value has none.
type Node struct {
	// Socket serves the API. Volumes is the directory with NAME/_data for each volume.
	Socket, Volumes string
	// HasVolume reports whether a volume's files are in Volumes. Those of one with mount options are not.
	HasVolume func(name string) bool
	// Root is prepended to the machine's paths. It is empty except in tests.
	Root string
}

// InData reports whether a path is Docker's data directory, or in it.
func InData(source string) bool { return within(source, dataDir) }

// IsSocket reports whether a path is where programs look for Docker's API.
func IsSocket(source string) bool {
	return strings.TrimPrefix(path.Clean(source), "/var") == "/run/docker.sock"
}

func within(source, dir string) bool { return strings.HasPrefix(path.Clean(source)+"/", dir+"/") }

// Source returns the path to mount for the source of a bind mount. For most that is the source itself.
func (n Node) Source(source string) string {
	if own := n.counterpart(source); own != "" && !n.isTaken(source) {
		return own
	}
	return source
}

// Lacks reports whether a source is in Docker's data directory, and a mount of it would be empty.
func (n Node) Lacks(source string) bool {
	return InData(source) && n.counterpart(source) == "" && !n.isTaken(source)
}

// Misleads reports whether a mount of a path in Docker's data directory shows stale or no data: neither this node's
// files nor those of a running Docker. mounted is the result of [Node.Source].
func (n Node) Misleads(mounted string) bool {
	if !InData(mounted) || n.exists(pidFile) || n.isOwn(mounted) {
		return false
	}
	// People keep their own folders on the disk that they once gave to Docker. Those are no problem.
	isForTools := path.Clean(mounted) == dataDir || within(mounted, volumesDir) || within(mounted, containersDir)
	return isForTools || !n.hasFiles(mounted)
}

// counterpart returns the node's own path for one of Docker's, or "".
func (n Node) counterpart(source string) string {
	if IsSocket(source) {
		return n.Socket
	}
	if !within(source, volumesDir) || n.Volumes == "" {
		return ""
	}
	if name := volumeOf(source); name != "" && !n.HasVolume(name) {
		return ""
	}
	return n.Volumes + strings.TrimPrefix(path.Clean(source), volumesDir)
}

// isTaken reports whether a path must be mounted as it is, because Docker has used this machine or the path has files.
func (n Node) isTaken(source string) bool { return n.exists(networkDB) || n.hasFiles(source) }

// isOwn reports whether a path is in Docker's directory of volumes, and a link or a mount makes that the node's own.
func (n Node) isOwn(source string) bool {
	dockers, err := os.Stat(n.Root + volumesDir)
	if err != nil {
		return false
	}
	own, err := os.Stat(n.Volumes)
	return err == nil && os.SameFile(dockers, own) && within(source, volumesDir)
}

func (n Node) exists(name string) bool {
	_, err := os.Stat(n.Root + name)
	return err == nil
}

// hasFiles reports whether a path is, or contains, anything but directories. An unreadable path counts as having files.
func (n Node) hasFiles(name string) (found bool) {
	_ = filepath.WalkDir(n.Root+path.Clean(name), func(_ string, entry fs.DirEntry, err error) error { // it returns no error
		if os.IsNotExist(err) || err == nil && entry.IsDir() {
			return nil
		}
		found = true
		return fs.SkipAll
	})
	return found
}

// volumeOf returns the name of the volume that a path leads into, or "".
func volumeOf(source string) string {
	rest, ok := strings.CutPrefix(path.Clean(source), volumesDir+"/")
	if !ok {
		return ""
	}
	name, _, _ := strings.Cut(rest, "/")
	return name
}

// Advice says what to write in place of a source in Docker's data directory.
func Advice(source string) string {
	switch {
	case volumeOf(source) != "":
		return fmt.Sprintf("Mount the volume by its name, as in %s:/data", volumeOf(source))
	case within(source, volumesDir):
		return "A new container sees Skep's volumes at this path if its node runs a current version of Skep and has no Docker data. Otherwise, mount /var/lib/skep/volumes"
	case within(source, containersDir):
		return "Skep's log files have a different format than Docker's. Configure the program to read logs from /var/run/docker.sock, or use a log driver"
	case path.Clean(source) == dataDir:
		return "For the files of volumes, mount " + volumesDir + ". For logs, mount /var/run/docker.sock. Instead of running cAdvisor, scrape the nodes' /metrics"
	}
	return "Keep data in a volume, or in a directory outside " + dataDir + ", such as one in /srv"
}
