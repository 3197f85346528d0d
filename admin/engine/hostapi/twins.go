package hostapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/store/errkind"
	"skep/store/labelspec"
)

// elsewhereTimeout is how long the creation of a container waits for the managers.
const elsewhereTimeout = 2 * time.Second

// checkTwins refuses a container that would get an empty volume in place of a service's volume on another node. If
// such a twin has files, which the user may be after, it returns a warning.
func (a *ContainerAPI) checkTwins(ctx context.Context, req container.CreateRequest) (warnings []string, _ error) {
	var local, missing, empty []string
	for _, name := range slices.DeleteFunc(plainVolumes(req.HostConfig), labelspec.DataAnywhere(req.Labels)) {
		switch v, err := a.Volumes.Inspect(ctx, name); {
		case errdefs.IsNotFound(err):
			missing = append(missing, name)
		case v.Driver == "local" && len(v.Options) == 0: // with options, it may be a share that all nodes mount
			local = append(local, name)
			if IsEmptyDir(v.Mountpoint) {
				empty = append(empty, name)
			}
		}
	}
	local = append(local, missing...)
	if len(local) == 0 || a.VolumesElsewhere == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, elsewhereTimeout)
	defer cancel()
	elsewhere, err := a.VolumesElsewhere(ctx, local)
	if err != nil && len(missing) > 0 { // containers must start without managers, too
		return []string{fmt.Sprintf("the container gets a new, empty volume for %s. No manager responded, so it is unknown whether a service has that volume's data on another node",
			strings.Join(missing, ", "))}, nil
	}
	for _, name := range elsewhere {
		if slices.Contains(missing, name) || slices.Contains(empty, name) {
			return nil, errkind.Errorf(errdefs.ErrConflict, "the data of volume %s is on another node, and the container would get an empty volume of that name: "+
				"run it on the node of the service's task, or give it the label %s", name, labelspec.AddAnywhere(req.Labels, name))
		}
		warnings = append(warnings, fmt.Sprintf("the data of volume %s is on another node, so the container gets a separate local volume with the same name, "+
			"which stays here until you remove it: to reach the data, run the container on the node of the service's task", name))
	}
	return warnings, nil
}

// IsEmptyDir reports whether dir is a directory that can be read, and has no entries.
func IsEmptyDir(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	_, err = f.Readdirnames(1)
	return errors.Is(err, io.EOF)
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
