package record

import (
	"path/filepath"
)

// Dirs names the directories of containers.
type Dirs struct {
	// Data has a directory per container. Run has the files that are void after a reboot.
	Data, Run string
}

// BottomLayer returns the container's own layer below those of its image. What is in it is no
// change of the container, and hides nothing of the image.
func (d Dirs) BottomLayer(id string) string { return filepath.Join(d.Dir(id), "lower") }

// StagingPath is where the creator prepares a mount, in its own mount namespace.
func (d Dirs) StagingPath(id, name string) string {
	return filepath.Join(d.RunDir(id), "mount-"+name)
}

// Dir returns the directory with a container's record, log and writable layer.
func (d Dirs) Dir(id string) string { return filepath.Join(d.Data, id) }

// RunDir returns a container's run directory, or the parent of all if id is empty.
func (d Dirs) RunDir(id string) string { return filepath.Join(d.Run, "containers", id) }

// LogDir returns the directory with a container's log files.
func (d Dirs) LogDir(id string) string { return filepath.Join(d.Dir(id), "logs") }

// StateRoot returns the directory in which libcontainer keeps its state.
func (d Dirs) StateRoot() string { return filepath.Join(d.Run, "libcontainer") }
