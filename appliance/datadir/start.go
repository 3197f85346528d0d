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

// NoteStart records which node file the node runs with, for [StartedWith].
func NoteStart(dataDir, nodeFile string) {
	d, err := Open(dataDir)
	if err != nil {
		return // the start reports it
	}
	defer func() { _ = d.Close() }()
	if path, err := filepath.Abs(nodeFile); err == nil {
		_ = os.WriteFile(d.Join("run", startedName), []byte(path), 0o600) // else the node file has to tell
	}
}

// StartedWith returns the data directories of the nodes that were started with a node file
// since the machine started. The file may have been changed or removed since.
func StartedWith(nodeFile string) (dirs []string) {
	path, err := filepath.Abs(nodeFile)
	if err != nil {
		return nil
	}
	mounts, _ := mountinfo.GetMounts(mountinfo.FSTypeFilter("tmpfs")) // else the node file has to tell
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

// NamedIn returns the data directory that a node file names, whatever else is wrong with it.
func NamedIn(nodeFile string) string {
	if cfg, err := config.Load(nodeFile); err == nil {
		return cfg.DataDir
	}
	text, _ := os.ReadFile(nodeFile) // a missing file names none
	text = plaintext.Normalize(text)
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
