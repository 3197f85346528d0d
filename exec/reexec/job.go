package reexec

import (
	"io/fs"

	"github.com/opencontainers/runtime-spec/specs-go"
)

// Job is the input of a creator. It has secrets, so it is passed in a memory file and never
// written to a disk.
type Job struct {
	ID string
	// RunDir is the shim's, StateRoot is libcontainer's.
	RunDir, StateRoot string
	Process           *specs.Process
	// User and Groups are looked up in the container's root.
	User   string
	Groups []string
	// Root is nil for a process that joins a container.
	Root *Root
}

// Root describes the root file system to make before a container's first process.
type Root struct {
	Spec *specs.Spec
	// Lower are the image's layers, the topmost first.
	Lower       []string
	Upper, Work string
	Files       []File
	// FilesDir is where the tmpfs with Files is mounted.
	FilesDir string
	Volumes  []Volume
	Binds    []Bind
	CopyUp   []CopyUp
}

// File is a file that is given to a container.
type File struct {
	// Target is an absolute path in the container.
	Target   string
	Data     []byte
	UID, GID int
	Mode     fs.FileMode
	// Tree is set if Data is an archive of package filetree, which has its own owners and modes.
	Tree bool `json:",omitempty"`
}
