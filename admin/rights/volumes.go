package rights

import (
	"fmt"
	"iter"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	"skep/store/object"
)

// mountOptions give access because they can name any directory or disk of the machine.
const mountOptions = "a volume with mount options"

// Volume decides on a new volume.
func Volume(req volume.CreateRequest) string {
	if len(req.DriverOpts) > 0 && req.Driver != object.VolumeDriver {
		return mountOptions
	}
	return ""
}

// VolumeName is the name of a volume, or all the names that a service's template may give.
type VolumeName struct {
	// prefix is the whole name, unless open is set. Then any text may be between it and suffix.
	prefix, suffix string
	open           bool
}

// Named returns the name of one volume.
func Named(name string) VolumeName { return VolumeName{prefix: name} }

// templated returns the names for the source of a service's mount.
func templated(source, service string) VolumeName {
	if rest, ok := strings.CutPrefix(source, "{{.Service.Name}}"); ok {
		source = service + rest
	}
	first, last := strings.Index(source, "{{"), strings.LastIndex(source, "}}")
	if first < 0 || last < first {
		return Named(source)
	}
	// An action may trim the space around it.
	return VolumeName{strings.TrimSpace(source[:first]), strings.TrimSpace(source[last+2:]), true}
}

func (n VolumeName) String() string {
	if n.open {
		return n.prefix + "*" + n.suffix
	}
	return n.prefix
}

// overlaps reports whether both may be the same volume. One of them is open.
func (n VolumeName) overlaps(o VolumeName) bool {
	switch {
	case !n.open:
		return strings.HasPrefix(n.prefix, o.prefix) && strings.HasSuffix(n.prefix, o.suffix)
	case !o.open:
		return o.overlaps(n)
	}
	prefixesAgree := strings.HasPrefix(n.prefix, o.prefix) || strings.HasPrefix(o.prefix, n.prefix)
	suffixesAgree := strings.HasSuffix(n.suffix, o.suffix) || strings.HasSuffix(o.suffix, n.suffix)
	return prefixesAgree && suffixesAgree
}

// OfServices returns the volumes with mount options that services create on the nodes of their
// tasks, also after a rollback.
func OfServices(services iter.Seq[*object.Service]) (names []VolumeName) {
	for s := range services {
		names = append(names, serviceVolumes(&s.Spec, hasOptions)...)
		names = append(names, serviceVolumes(s.PreviousSpec, hasOptions)...)
	}
	return names
}

// NamesVolumes reports whether a service mounts a volume by name.
func NamesVolumes(spec swarm.ServiceSpec) bool {
	return len(serviceVolumes(&spec, func(mount.Mount) bool { return true })) > 0
}

func hasOptions(m mount.Mount) bool {
	v := m.VolumeOptions
	if v == nil || v.DriverConfig == nil {
		return false
	}
	return len(v.DriverConfig.Options) > 0 && v.DriverConfig.Name != object.VolumeDriver
}

func serviceVolumes(spec *swarm.ServiceSpec, keep func(mount.Mount) bool) (names []VolumeName) {
	if spec == nil || spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		isNamedVolume := m.Type == mount.TypeVolume && m.Source != ""
		if isNamedVolume && keep(m) {
			names = append(names, templated(m.Source, spec.Name))
		}
	}
	return names
}

func volumeNames(h *container.HostConfig) (names []VolumeName) {
	for _, b := range h.Binds {
		source, _, _ := strings.Cut(b, ":")
		names = append(names, Named(source))
	}
	for _, m := range h.Mounts {
		if m.Source != "" {
			names = append(names, Named(m.Source))
		}
	}
	return names
}

// mounted decides on volumes that a request names without options.
func (o Objects) mounted(names []VolumeName) (string, error) {
	if len(names) == 0 {
		return "", nil
	}
	guarded, err := o.Volumes()
	if err != nil {
		return "", err
	}
	exact, open := map[VolumeName]bool{}, []VolumeName{}
	for _, g := range guarded {
		if exact[g] = true; g.open {
			open = append(open, g)
		}
	}
	for _, n := range names {
		if exact[n] {
			return fmt.Sprintf("volume %s, which has mount options,", n), nil
		}
		others := open
		if n.open {
			others = guarded
		}
		for _, g := range others {
			if n.overlaps(g) {
				return fmt.Sprintf("volume %s, which may be the volume %s with mount options,", n, g), nil
			}
		}
	}
	return "", nil
}
