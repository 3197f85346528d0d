package folders

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
)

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

// looksLikeFile reports whether both ends of a mount are named like a file of one type.
func (m *mount) looksLikeFile() bool {
	ext := path.Ext(m.target)
	return ext != "" && ext != ".d" && ext == filepath.Ext(m.source)
}

// hasMountsBelow reports whether mount points have to be made in a mount, which files do not allow.
func (m *mount) hasMountsBelow() bool {
	return slices.ContainsFunc(m.service.Volumes, func(v types.ServiceVolumeConfig) bool {
		return strings.HasPrefix(path.Clean(v.Target), path.Clean(m.target)+"/")
	})
}
