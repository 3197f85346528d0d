package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skep/store/durable"
)

const (
	lockName = "lock"
	// startedName is the file in the run directory that records the path of the node file.
	startedName = "node-file"
)

// ownNames returns the names that a node creates at the top of its data directory, except "volumes". The Debian
// package's purge script (packaging/host/postremove) has the same list.
func ownNames() []string {
	return []string{
		"access", "access-log", "admin-users", "audit", "audit-locked", "bin", "build", "containers", "front", "front.key", "growth", "images", "kek", "kek-next",
		"keystore", "lock", "locked", "migrate", "network", "networks", "networks-7", "next-key", "node-file", "os", "problems", "raft", "revoked",
		"run", "task-logs", "tasks", "usage-history",
	}
}

// isOwnName reports whether a name at the top of the data directory belongs to the node. That includes temporary
// files and files that were renamed as damaged, but not an operator's raft.bak.
func isOwnName(name string) bool {
	name, _, _ = strings.Cut(name, durable.DamagedSuffix)
	return slices.Contains(ownNames(), strings.TrimSuffix(strings.TrimSuffix(name, ".new"), ".tmp"))
}

// Used reports whether a node has ever started in a directory.
func Used(dir string) bool {
	return slices.ContainsFunc([]string{lockName, "keystore", "front.key"}, func(name string) bool {
		info, err := os.Stat(filepath.Join(dir, name))
		return err == nil && !info.IsDir()
	})
}

// checkForeign rejects a directory that Skep has never used, but that already has files under one of Skep's names.
// The node would mistake them for its own leftovers and delete them. Empty directories and freshly formatted mount
// points are fine.
func (d *Dir) checkForeign() error {
	if Used(d.path) {
		return nil
	}
	for _, name := range ownNames() {
		entries, err := os.ReadDir(d.Join(name))
		if os.IsNotExist(err) {
			continue
		}
		if err != nil || slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" }) {
			return fmt.Errorf("data directory %s was not created by Skep, but contains %s, a name that Skep needs: move that file or directory away, or set data_dir to an empty directory", d.path, name)
		}
	}
	return nil
}

// Damaged returns the files and directories that were renamed because they were damaged. It omits those of
// containers, which the container engine reports. It does not match volumes/*.damaged, which may be a user's volume.
func (d *Dir) Damaged() (found []string) {
	for _, pattern := range []string{"*.damaged*", "images/*.damaged*", "network/*.damaged*", "volumes/*/*.damaged*"} {
		for _, p := range d.Glob(pattern) {
			if filepath.Base(p) != "containers.damaged" {
				found = append(found, p)
			}
		}
	}
	return found
}

// Glob returns the paths in the directory that match a pattern.
func (d *Dir) Glob(pattern string) []string {
	escapedDir := strings.NewReplacer("*", `\*`, "?", `\?`, "[", `\[`, `\`, `\\`).Replace(d.path)
	paths, _ := filepath.Glob(filepath.Join(escapedDir, pattern))
	return paths
}
