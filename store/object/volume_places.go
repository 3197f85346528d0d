package object

// To tell whether a change takes data out of a service's reach, the API and a deploy compare where its mounts lead.

import (
	"cmp"
	"path"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/datapath"
)

// Place is where a mount has its data: a volume and a path inside it or, if Volume is empty, a path on the node.
type Place struct{ Volume, Path string }

func (at Place) String() string {
	switch {
	case at.Volume == "":
		return at.Path + " on a node"
	case at.Path == "":
		return "volume " + at.Volume
	}
	return at.Path + " in volume " + at.Volume
}

// PlaceOf returns the place of a mount. It is zero for a mount that keeps no data, such as a tmpfs or a socket.
func PlaceOf(m mount.Mount) Place {
	switch {
	case m.Type == mount.TypeBind && datapath.Is(m.Source):
		return Place{Path: path.Clean(m.Source)}
	case m.Type == mount.TypeVolume && m.Source != "":
		return Place{Volume: m.Source, Path: cmp.Or(m.VolumeOptions, &mount.VolumeOptions{}).Subpath}
	}
	return Place{}
}

// PlaceAt returns the place of a service's mount at a target, which is zero if it has none.
func PlaceAt(spec *swarm.ServiceSpec, target string) Place {
	for _, m := range MountsOf(&spec.TaskTemplate) {
		switch {
		case path.Clean(m.Target) != path.Clean(target):
		case m.Type == mount.TypeBind: // unlike in PlaceOf, any bind mount counts, because it hides the former data
			return Place{Path: path.Clean(m.Source)}
		default:
			return PlaceOf(m)
		}
	}
	return Place{}
}

// Covered returns the innermost of the former mounts of a service in which m, a new mount for data, would hide a directory.
func Covered(former []mount.Mount, m mount.Mount) (outer mount.Mount, covers bool) {
	target := path.Clean(m.Target)
	for _, old := range former {
		if path.Clean(old.Target) == target {
			return outer, false // whatever is below has been hidden before
		}
		if isAbove := strings.HasPrefix(target, path.Clean(old.Target)+"/"); isAbove && len(old.Target) > len(outer.Target) {
			outer = old
		}
	}
	// A read-only mount is usually a configuration file. A VOLUME of the image has always been a mount, if without a name.
	isForData := IsAnonymous(m) || !m.ReadOnly && PlaceOf(m) != Place{} && !IsAnonymousName(m.Source)
	hadData := !outer.ReadOnly && PlaceOf(outer) != Place{}
	return outer, isForData && hadData && PlaceOf(m) != PlaceBelow(outer, target)
}

// PlaceBelow returns the place of a path in the container that is below the target of m.
func PlaceBelow(m mount.Mount, target string) Place {
	at := PlaceOf(m)
	at.Path = path.Join(at.Path, strings.TrimPrefix(target, path.Clean(m.Target)+"/"))
	return at
}

// MountByName tells a user how to keep the data of an anonymous volume.
const MountByName = "mount that volume by its name, in a stack as an external volume"
