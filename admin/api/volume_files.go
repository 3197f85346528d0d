package api

import "github.com/moby/moby/api/types/swarm"

// These routes reach files without a container. "skep volume cp" reads and writes the files of a volume as tar
// archives. A deploy also uses them to "fill" a new volume, which is to give it its initial files from an archive or
// ("take") from a folder of its node, and to find out which nodes have the sources of a stack's bind mounts.

// The routes for the files of a volume, and for the paths of a node.
const (
	VolumeFilesPath     = "/skep/volume-files"
	VolumeStatPath      = VolumeFilesPath + "/stat"
	VolumeComparePath   = VolumeFilesPath + "/compare"
	VolumeTakePath      = VolumeFilesPath + "/take"
	HostPathsPath       = "/skep/host-paths"
	HostFilesPath       = HostPathsPath + "/compare"
	HostDirectoriesPath = "/skep/host-directories"
)

// StatHeader has a file's description in the reply with its archive, as for a container.
const StatHeader = "X-Docker-Container-Path-Stat"

// VolumeWritten is the reply to an archive. Its status comes before the files are on the disk, so it may
// still have an error.
type VolumeWritten struct {
	Error string `json:",omitzero"`
	// HadData is set if the volume was not filled, because it had data.
	HadData bool `json:",omitzero"`
}

// FillRequest takes a volume that waits for its first files to the next step: see package labelspec.
type FillRequest struct {
	Step string
	// Services are those that the deploy is about to release. A volume without a home gets one that suits them.
	Services []swarm.ServiceSpec `json:",omitempty"`
}

// HostPathsRequest asks a node which of the paths it has or, at [HostDirectoriesPath], to make them.
type HostPathsRequest struct{ Paths []string }

// HostPaths is the reply: those of the paths that exist.
type HostPaths struct {
	Existing []string
	// Files are those of them that are no directories, and Empty the directories with nothing in them.
	Files, Empty []string `json:",omitzero"`
}
