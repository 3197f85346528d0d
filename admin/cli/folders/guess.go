package folders

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
)

// A Compose file rarely says whether a service writes to a bind mount such as ./data. Without a choice under x-skep,
// the heuristics in this file decide between read-only files, which every node gets, and a writable volume, which is
// on one node.

// guess returns asFiles if the service probably only reads the mount, and else asVolume. A volume is the
// safe default: tasks can write to it, and until one does, deployments still bring it the user's edits.
func (m *mount) guess() kind {
	switch {
	case m.readOnly:
		return asFiles
	case !m.here.exists || m.here.empty:
		return asVolume // there is nothing to read
	case !m.here.dir && isState(filepath.Base(m.source)):
		return asVolume
	case !m.here.dir:
		return asFiles
	case isGlobal(m.service) && !m.hasMountsBelow():
		return asFiles // the service runs on all nodes, but a volume is on only one
	}
	return asVolume
}

func isGlobal(s *types.ServiceConfig) bool { return strings.HasPrefix(s.Deploy.Mode, "global") }

// isState reports whether the name of a file says that a program keeps its state in it.
func isState(name string) bool {
	return name == "acme.json" || slices.Contains(strings.Fields(".db .sqlite .sqlite3 .bolt .rdb .aof .log"), strings.ToLower(filepath.Ext(name)))
}

// looksLikeFile reports whether a mount's source and target have the same file extension. Names such as conf.d are
// directories.
func (m *mount) looksLikeFile() bool {
	ext := path.Ext(m.target)
	return ext != "" && ext != ".d" && ext == filepath.Ext(m.source)
}

// hasMountsBelow reports whether the service has other mounts inside this one. Their mount points could not be
// created in read-only files.
func (m *mount) hasMountsBelow() bool {
	return slices.ContainsFunc(m.service.Volumes, func(v types.ServiceVolumeConfig) bool {
		return strings.HasPrefix(path.Clean(v.Target), path.Clean(m.target)+"/")
	})
}
