package swarmapi

import (
	"path"
	"regexp"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"skep/admin/engine/httpapi"
)

var volumeName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]*$`)

// checkMountNames refuses mounts that every node would reject. Only the node can judge what a template expands to.
func checkMountNames(mounts []mount.Mount) error {
	for _, m := range mounts {
		name, _, _ := strings.Cut(m.Source, "{{")
		target, _, _ := strings.Cut(m.Target, "{{")
		switch {
		case m.Type == mount.TypeVolume && name != "" && !volumeName.MatchString(name):
			return httpapi.Invalid("%.200q is not a valid name for a volume: use letters, digits and _.-, or mount a directory of the node with type=bind", m.Source)
		case target != "" && !path.IsAbs(target):
			return httpapi.Invalid("invalid mount path %.200q: it must be absolute, such as /data", m.Target)
		}
	}
	return nil
}
