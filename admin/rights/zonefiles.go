package rights

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
)

// A bind mount gives access to the host, so it is for admins. But many stack files mount the machine's time zone,
// and reading those files reveals nothing else. Operators may therefore mount exactly these paths, read-only.

func isZoneFile(source string) bool {
	return source == "/etc/localtime" || source == "/etc/timezone" || source == "/usr/share/zoneinfo"
}

// ZoneFile returns the source of a bind in the form "source:target:options" if it only reads the time zone.
func ZoneFile(bind string) (source string, ok bool) {
	parts := strings.Split(bind, ":")
	if len(parts) != 3 || !isZoneFile(parts[0]) {
		return "", false
	}
	options := strings.Split(parts[2], ",")
	isOther := func(option string) bool { return option != "ro" && option != "rprivate" }
	return parts[0], slices.Contains(options, "ro") && !slices.ContainsFunc(options, isOther)
}

// readsZone is [ZoneFile] for a mount in the form of --mount. It allows no bind options, because they could create
// the path or leave mounts below it writable.
func readsZone(m mount.Mount) bool {
	o := m.BindOptions
	isPlain := o == nil || *o == mount.BindOptions{} || *o == mount.BindOptions{Propagation: mount.PropagationRPrivate}
	return isZoneFile(m.Source) && m.ReadOnly && isPlain
}

// hostPath describes a refused bind mount for an error message. For a time zone file it adds how the mount would be
// allowed.
func hostPath(source string) string {
	if isZoneFile(source) {
		return "the mount of " + source + ", unless ro is its only option,"
	}
	return "the mount of " + source
}
