package volumeview

// The routes for the files of a volume, and for the paths of a node.
const (
	FilesPath       = "/skep/volume-files"
	StatPath        = FilesPath + "/stat"
	PathsPath       = "/skep/host-paths"
	DirectoriesPath = "/skep/host-directories"
)

// StatHeader has a file's description in the reply with its archive, as for a container.
const StatHeader = "X-Docker-Container-Path-Stat"

// Written is the reply to an archive. Its status comes before the files are on the disk, so it may
// still have an error.
type Written struct {
	Error string `json:",omitzero"`
	// HadData is set if the volume was not filled, because it had data.
	HadData bool `json:",omitzero"`
}

// FillRequest takes a volume that waits for its first files to the next step: see package labelspec.
type FillRequest struct{ Step string }

// PathsRequest asks a node which of the paths it has or, at [DirectoriesPath], to make them.
type PathsRequest struct{ Paths []string }

// Paths is the reply: those of the paths that exist.
type Paths struct{ Existing []string }
