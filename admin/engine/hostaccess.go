package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	"skep/admin"
	"skep/appliance/base"
	"skep/appliance/base/logconfig"
	"skep/store/object"
)

// allowHost refuses callers below admin a container option that gives access to
// the host: with a host mount or a device, anyone is root. what names the option;
// it is empty if there is none.
func allowHost(ctx context.Context, what string) error {
	if what == "" || admin.Caller(ctx).Role >= admin.Admin {
		return nil
	}
	return base.Errorf(errdefs.ErrPermissionDenied, "access denied: %s gives access to the host and is for %s", what, admin.Admin)
}

// logAddress gives access to the host: the node connects to it as root, from its own network.
const logAddress = "the address of a log driver"

// hostAccess names the first option of a container that gives access to the host.
// It is empty if there is none.
func hostAccess(h *container.HostConfig) string {
	switch {
	case h.Privileged:
		return "a privileged container"
	case len(h.Devices)+len(h.DeviceCgroupRules)+len(h.DeviceRequests) > 0:
		return "a device"
	case len(h.CapAdd) > 0:
		return "an added capability"
	case slices.ContainsFunc(h.SecurityOpt, func(o string) bool { return !strings.HasPrefix(o, "no-new-privileges") }):
		return "a security option"
	case base.Without(h.MaskedPaths, base.MaskedPaths()) || base.Without(h.ReadonlyPaths, base.ReadonlyPaths()):
		return "a choice of masked paths"
	case h.NetworkMode.IsHost() || h.PidMode.IsHost() || h.IpcMode.IsHost() || h.UTSMode.IsHost() ||
		h.UsernsMode.IsHost() || h.CgroupnsMode.IsHost():
		return "a namespace of the host"
	case h.PidMode.IsContainer() || h.IpcMode.IsContainer():
		return "a namespace of another container"
	case h.CgroupParent != "":
		return "a cgroup of the host"
	case logconfig.ChoosesReceiver(h.LogConfig.Config):
		return logAddress
	case len(h.VolumesFrom) > 0:
		return "the mounts of another container"
	}
	for _, b := range h.Binds {
		if strings.HasPrefix(b, "/") {
			return "a mount of a host's directory"
		}
	}
	for _, m := range h.Mounts {
		if m.Type == mount.TypeBind {
			return "a mount of a host's directory"
		}
		if v := m.VolumeOptions; v != nil && v.DriverConfig != nil && len(v.DriverConfig.Options) > 0 {
			return "a volume with mount options"
		}
	}
	return ""
}

// hostService does the same as hostAccess for a service.
func hostService(spec swarm.ServiceSpec) string {
	for _, n := range spec.TaskTemplate.Networks {
		if n.Target == "host" {
			return "a namespace of the host"
		}
	}
	if len(object.GenericResources(&spec.TaskTemplate)) > 0 {
		return "a generic resource, which may be a device,"
	}
	if d := spec.TaskTemplate.LogDriver; d != nil && logconfig.ChoosesReceiver(d.Options) {
		return logAddress
	}
	c := spec.TaskTemplate.ContainerSpec
	if c == nil {
		return ""
	}
	if p := c.Privileges; p != nil && (p.Seccomp != nil || p.AppArmor != nil || p.SELinuxContext != nil) {
		return "a security option"
	}
	return hostAccess(&container.HostConfig{CapAdd: c.CapabilityAdd, Mounts: c.Mounts})
}

// hostVolume does the same as hostAccess for a volume, whose options are mount
// options.
func hostVolume(req volume.CreateRequest) string {
	if len(req.DriverOpts) > 0 {
		return "a volume with mount options"
	}
	return ""
}
