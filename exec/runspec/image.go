package runspec

import (
	"path"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"

	"skep/store/errkind"
)

// maxImagePorts is how many ports an image may expose: all of TCP, UDP and SCTP.
const maxImagePorts = 3 << 16

// imagePorts reads the ports and ranges that an image exposes. Like Docker, it leaves out
// entries that are neither.
func imagePorts(exposed map[string]struct{}) (network.PortSet, error) {
	ports, count := network.PortSet{}, 0
	for text := range exposed {
		r, err := network.ParsePortRange(text)
		if err != nil {
			continue
		}
		if count += int(r.End()-r.Start()) + 1; count > maxImagePorts {
			return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "the image exposes more than %d ports", maxImagePorts)
		}
		for p := range r.All() {
			ports[p] = struct{}{}
		}
	}
	return ports, nil
}

// imageVolumes returns the paths of an image's volumes. Relative ones start at the root.
func imageVolumes(volumes map[string]struct{}) map[string]struct{} {
	paths := map[string]struct{}{}
	for at := range volumes {
		if !path.IsAbs(at) {
			at = path.Join("/", at)
		}
		paths[at] = struct{}{}
	}
	return paths
}
