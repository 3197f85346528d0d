package hostapi

import (
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
)

// elsewhereTimeout is how long the creation of a container waits for the managers, for the sake of a warning.
const elsewhereTimeout = time.Second

// twinWarnings warns of each local volume of a container that has the name of a volume on another node, but not its data.
func (a *ContainerAPI) twinWarnings(ctx context.Context, h *container.HostConfig) (warnings []string) {
	var local, missing []string
	for _, name := range plainVolumes(h) {
		switch v, err := a.Volumes.Inspect(ctx, name); {
		case errdefs.IsNotFound(err):
			missing = append(missing, name)
		case v.Driver == "local" && len(v.Options) == 0: // with options, it may be a share that all nodes mount
			local = append(local, name)
		}
	}
	local = append(local, missing...)
	if len(local) == 0 || a.VolumesElsewhere == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, elsewhereTimeout)
	defer cancel()
	elsewhere, err := a.VolumesElsewhere(ctx, local)
	if err != nil && len(missing) > 0 { // containers must start without managers, too
		return []string{fmt.Sprintf("the container gets a new, empty volume for %s. No manager responded, so it is unknown whether a service has that volume's data on another node",
			strings.Join(missing, ", "))}
	}
	for _, name := range elsewhere {
		warnings = append(warnings, fmt.Sprintf("the data of volume %s is on another node, so the container gets a separate local volume with the same name, "+
			"which stays here until you remove it: to reach the data, run the container on the node of the service's task", name))
	}
	return warnings
}

// plainVolumes returns the names of the volumes that a container mounts with the driver local, and without options.
func plainVolumes(h *container.HostConfig) (names []string) {
	for _, b := range h.Binds {
		if source, _, _ := strings.Cut(b, ":"); !path.IsAbs(source) {
			names = append(names, source)
		}
	}
	for _, m := range h.Mounts {
		isNamed := m.Type == mount.TypeVolume && m.Source != ""
		hasDriver := m.VolumeOptions != nil && m.VolumeOptions.DriverConfig != nil
		isPlain := !hasDriver || m.VolumeOptions.DriverConfig.Name == "local" && len(m.VolumeOptions.DriverConfig.Options) == 0
		if isNamed && isPlain {
			names = append(names, m.Source)
		}
	}
	return names
}
