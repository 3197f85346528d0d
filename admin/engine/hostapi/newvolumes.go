package hostapi

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
)

// namedTimeout is how long the creation of a container waits for the managers, for the sake of a warning.
const namedTimeout = time.Second

// newVolumeWarnings warns of each volume that a worker is about to create empty, although a service has one of that
// name. A worker cannot tell whether that is a volume of the swarm, so it cannot refuse the name as a manager does.
func (a *ContainerAPI) newVolumeWarnings(ctx context.Context, h *container.HostConfig) (warnings []string) {
	missing := slices.DeleteFunc(plainVolumes(h), func(name string) bool {
		_, err := a.Volumes.Inspect(ctx, name)
		return !errdefs.IsNotFound(err)
	})
	if len(missing) == 0 || a.NamedVolumes == nil {
		return nil
	}
	if a.Swarm.Info(ctx).ControlAvailable {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, namedTimeout)
	defer cancel()
	named, err := a.NamedVolumes(ctx, missing)
	if err != nil { // containers must start without managers, too
		return []string{fmt.Sprintf("the container gets a new, empty volume for %s, and no manager answers whether a service has that data on another node",
			strings.Join(missing, ", "))}
	}
	for _, name := range named {
		warnings = append(warnings, fmt.Sprintf("a service uses a volume %s, but its data is not on this node, so the container gets a new, empty volume: "+
			"to reach the data, run the container on the node of the service's task", name))
	}
	return warnings
}

// plainVolumes returns the names of the volumes that a container mounts without a driver or its options.
func plainVolumes(h *container.HostConfig) (names []string) {
	for _, b := range h.Binds {
		if source, _, _ := strings.Cut(b, ":"); !path.IsAbs(source) {
			names = append(names, source)
		}
	}
	for _, m := range h.Mounts {
		isNamed := m.Type == mount.TypeVolume && m.Source != ""
		hasDriver := m.VolumeOptions != nil && m.VolumeOptions.DriverConfig != nil
		if isNamed && !hasDriver {
			names = append(names, m.Source)
		}
	}
	return names
}
