package datadir

import (
	"bytes"
	"os"
	"path/filepath"

	"github.com/moby/sys/mountinfo"
	"gopkg.in/yaml.v3"

	"skep/admin/config"
	"skep/store/plaintext"
)

// The node file names the data directory, but it may have been edited, broken or deleted since the node started. The
// functions here find the data directory anyway.

// NoteStart records which node file the node runs with, for [StartedWith].
func NoteStart(dataDir, nodeFile string) {
	d, err := Open(dataDir)
	if err != nil {
		return // the node opens the directory again, and reports the error then
	}
	defer func() { _ = d.Close() }()
	if path, err := filepath.Abs(nodeFile); err == nil {
		_ = os.WriteFile(d.Join("run", startedName), []byte(path), 0o600) // on failure, callers fall back to NamedIn
	}
}

// StartedWith returns the data directories of the nodes that were started with a node file
// since the machine started. The file may have been changed or removed since.
func StartedWith(nodeFile string) (dirs []string) {
	path, err := filepath.Abs(nodeFile)
	if err != nil {
		return nil
	}
	mounts, _ := mountinfo.GetMounts(mountinfo.FSTypeFilter("tmpfs")) // on failure, callers fall back to NamedIn
	for _, m := range mounts {
		if filepath.Base(m.Mountpoint) != "run" {
			continue
		}
		if noted, _ := os.ReadFile(filepath.Join(m.Mountpoint, startedName)); string(noted) == path {
			dirs = append(dirs, filepath.Dir(m.Mountpoint))
		}
	}
	return dirs
}

// NamedIn returns the data directory that a node file specifies, even if the file is otherwise invalid. It returns
// the default if the file specifies none.
func NamedIn(nodeFile string) string {
	if cfg, err := config.Load(nodeFile); err == nil {
		return cfg.DataDir
	}
	text, _ := os.ReadFile(nodeFile) // a missing file names none
	text = plaintext.Normalize(text)
	// Try the whole file first. If it is not valid YAML, a single line may still be.
	for _, part := range append([][]byte{text}, bytes.Split(text, []byte("\n"))...) {
		var file struct {
			Dir string `yaml:"data_dir"`
		}
		if yaml.Unmarshal(part, &file) == nil && file.Dir != "" {
			return file.Dir
		}
	}
	return config.Default().DataDir
}

// NodeFile returns the path that [NoteStart] has recorded, or "".
func (d *Dir) NodeFile() string {
	path, _ := os.ReadFile(d.Join("run", startedName))
	return string(path)
}
