package hostapi

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/admin/engine/httpapi"
	"skep/store/labelspec"
	"skep/store/warning"
)

// CheckMounts refuses types of mounts that are not implemented, and options of
// another type.
func CheckMounts(all []mount.Mount) error {
	for _, m := range all {
		switch m.Type {
		case mount.TypeCluster:
			return httpapi.Unbuilt("cluster volumes are")
		case mount.TypeNamedPipe:
			return httpapi.Unbuilt("npipe mounts are")
		case mount.TypeImage:
			if err := checkImageMount(m); err != nil {
				return err
			}
		default:
		}
		for _, o := range []struct {
			name  string
			given bool
			of    mount.Type
		}{
			{"BindOptions", m.BindOptions != nil, mount.TypeBind},
			{"VolumeOptions", m.VolumeOptions != nil, mount.TypeVolume},
			{"TmpfsOptions", m.TmpfsOptions != nil, mount.TypeTmpfs},
			{"ImageOptions", m.ImageOptions != nil, mount.TypeImage},
			{"ClusterOptions", m.ClusterOptions != nil, mount.TypeCluster},
		} {
			if o.given && m.Type != o.of {
				return httpapi.Invalid("%s must not be specified on mount type %q", o.name, m.Type)
			}
		}
	}
	return nil
}

func checkImageMount(m mount.Mount) error {
	if _, err := reference.ParseAnyReference(m.Source); err != nil {
		return httpapi.Invalid("the mount at %.200s: its source %.200q is not the name of an image, such as alpine:3", m.Target, m.Source)
	}
	if o := m.ImageOptions; o != nil && o.Subpath != "" && !filepath.IsLocal(o.Subpath) {
		return httpapi.Invalid("the mount at %.200s: its subpath %.200q must be a relative path within the image, such as usr/bin", m.Target, o.Subpath)
	}
	return nil
}

// CheckTmpfs refuses the options of a tmpfs that Docker refuses. Those that before has are let through: a stored
// service may have them, and must remain changeable. Its nodes leave them out.
func CheckTmpfs(h, before *container.HostConfig) error {
	refused, accepted := labelspec.TmpfsErrors(h.Tmpfs, h.Mounts), labelspec.TmpfsErrors(before.Tmpfs, before.Mounts)
	for _, key := range slices.Sorted(maps.Keys(refused)) {
		if accepted[key] == nil {
			return httpapi.Invalid("%v", refused[key])
		}
	}
	return nil
}

// VolatileWarnings names the writable mounts of directories whose content ends with the machine's run.
// volatile reports whether a path is in memory; it may be nil.
func VolatileWarnings(volatile func(path string) bool, h *container.HostConfig) (warnings warning.List) {
	var sources []string
	for _, b := range h.Binds {
		if parts := strings.Split(b, ":"); len(parts) < 3 || !strings.Contains(","+parts[2]+",", ",ro,") {
			sources = append(sources, parts[0])
		}
	}
	for _, m := range h.Mounts {
		if m.Type == mount.TypeBind && !m.ReadOnly {
			sources = append(sources, m.Source)
		}
	}
	for _, source := range sources {
		if volatile != nil && volatile(source) {
			warnings = append(warnings, warning.Once(warning.MountInMemory, source,
				"%s is in memory on the OS image: data written there is lost at a reboot; use a volume, or a directory in /srv", source))
		}
	}
	return warnings
}
