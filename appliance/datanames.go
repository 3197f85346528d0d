package appliance

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"gopkg.in/yaml.v3"

	"skep/admin/config"
	"skep/store/plaintext"
)

const (
	lockName = "lock"
	// startedName is the file in the run directory with the path of the node file.
	startedName = "node-file"
)

// ownNames returns what a node makes at the top of its data directory, apart from volumes.
// The Debian package's purge (packaging/host/postremove) has the same list.
func ownNames() []string {
	return []string{
		"audit", "audit-locked", "bin", "build", "containers", "front", "front.key", "images", "kek", "keystore",
		"lock", "locked", "network", "networks", "node-file", "os", "raft", "revoked", "run", "tasks",
	}
}

// isOwnName reports whether the node makes a name at the top of its data directory, also
// while it writes a file or when it sets one aside. An operator's raft.bak is foreign.
func isOwnName(name string) bool {
	name, _, _ = strings.Cut(name, ".damaged")
	return slices.Contains(ownNames(), strings.TrimSuffix(strings.TrimSuffix(name, ".new"), ".tmp"))
}

// isDataDir reports whether a node has ever started in a directory.
func isDataDir(dir string) bool {
	return slices.ContainsFunc([]string{lockName, "keystore", "front.key"}, func(name string) bool {
		info, err := os.Stat(filepath.Join(dir, name))
		return err == nil && !info.IsDir()
	})
}

// checkForeign rejects a directory that is new to Skep and has files under a name that the
// node needs. The node would take them for its own leftovers, and remove them.
func (d *dataDir) checkForeign() error {
	if isDataDir(d.path) {
		return nil
	}
	for _, name := range ownNames() {
		entries, err := os.ReadDir(d.join(name))
		if os.IsNotExist(err) {
			continue
		}
		if err != nil || slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" }) {
			return fmt.Errorf("data directory %s is no node's, but has %s, a name that a node needs: move that away, or set data_dir to an empty directory", d.path, name)
		}
	}
	return nil
}

// noteStart records which node file the node runs with, for [startedWith].
func noteStart(dataDir, nodeFile string) {
	d, err := openDataDir(dataDir)
	if err != nil {
		return // the start reports it
	}
	defer func() { _ = d.Close() }()
	if path, err := filepath.Abs(nodeFile); err == nil {
		_ = os.WriteFile(d.join("run", startedName), []byte(path), 0o600) // else the node file has to tell
	}
}

// startedWith returns the data directories of the nodes that were started with a node file
// since the machine started. The file may have been changed or removed since.
func startedWith(nodeFile string) (dirs []string) {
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

// dataDirIn returns the data directory that a node file names, whatever else is wrong with it.
func dataDirIn(nodeFile string) string {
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
