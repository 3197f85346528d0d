// Package rights decides whether a request would give access to a node's host system, which only admins may have.
//
// The request alone is not enough to decide: a volume name may refer to a volume that an admin created
// with a bind mount. So the names of volumes and networks are resolved to their objects. Each function
// returns a description of the first option that gives access, for use in an error, or "" if there is none.
//
// The package does no I/O. The caller provides the objects, and compares roles.
package rights

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/logconfig"
	"skep/exec/syspaths"
	"skep/store/labelspec"
	"skep/store/object"
)

const (
	hostNamespace = "a namespace of the host"
	securityOpt   = "a security option"
	// logAddress gives access because the node connects to it as root, from its own network.
	logAddress = "the address of a log driver"
)

// Container decides on a new container, or on the containers of a build.
func Container(req container.CreateRequest, o Objects) (string, error) {
	h := cmp.Or(req.HostConfig, &container.HostConfig{})
	if what := cmp.Or(privileges(h), namespaces(h), Resources(&h.Resources), mounts(h)); what != "" {
		return what, nil
	}
	if h.Runtime == "nvidia" { // it gives GPUs
		return "a device", nil
	}
	networks := []string{string(h.NetworkMode)}
	if req.NetworkingConfig != nil {
		networks = append(networks, slices.Sorted(maps.Keys(req.NetworkingConfig.EndpointsConfig))...)
	}
	if what, err := Join(networks, o); what != "" || err != nil {
		return what, err
	}
	return o.mounted(volumeNames(h))
}

// Service decides on the containers of a service. The volumes of o are those of all nodes.
func Service(spec swarm.ServiceSpec, o Objects) (string, error) {
	t := &spec.TaskTemplate
	c := cmp.Or(t.ContainerSpec, &swarm.ContainerSpec{})
	h := &container.HostConfig{CapAdd: c.CapabilityAdd, Mounts: c.Mounts}
	if t.LogDriver != nil {
		h.LogConfig.Config = t.LogDriver.Options
	}
	if len(object.GenericResources(t)) > 0 {
		return "a generic resource, which may be a device,", nil
	}
	p := c.Privileges
	setsProfile := p != nil && (p.Seccomp != nil || p.AppArmor != nil || p.SELinuxContext != nil)
	if setsProfile {
		return securityOpt, nil
	}
	if what := cmp.Or(privileges(h), mounts(h), Labels(c.Labels)); what != "" {
		return what, nil
	}
	for _, ref := range c.Secrets {
		if ref == nil {
			continue
		}
		// A target's password opens the backup of the swarm's keys, and DNS credentials get certificates.
		if o.Target != nil && o.Target(ref.SecretID) != "" {
			return "secret " + o.Target(ref.SecretID) + ", which is or was a backup target,", nil
		}
		if o.DNS != nil && o.DNS(ref.SecretID) {
			return "the secret with the credentials of a DNS provider", nil
		}
	}
	var networks []string
	for _, n := range t.Networks {
		networks = append(networks, n.Target)
	}
	if what, err := Join(networks, o); what != "" || err != nil {
		return what, err
	}
	return o.mounted(serviceVolumes(&spec, func(mount.Mount) bool { return true }))
}

// Labels decides on the options that the labels of a service's container give it.
func Labels(labels map[string]string) string {
	h := &container.HostConfig{}
	if labelspec.Apply(labels, &container.Config{}, h) != nil {
		return "a label that is not valid"
	}
	if labelspec.HasPrivilegedHook(labels) {
		return "a privileged hook"
	}
	return cmp.Or(privileges(h), namespaces(h), Resources(&h.Resources), mounts(h))
}

// Resources decides on the part of a container's settings that an update has, too.
func Resources(r *container.Resources) string {
	switch {
	case len(r.Devices)+len(r.DeviceCgroupRules)+len(r.DeviceRequests) > 0:
		return "a device"
	case r.CgroupParent != "":
		return "a cgroup of the host"
	}
	return ""
}

func privileges(h *container.HostConfig) string {
	switch {
	case h.Privileged:
		return "a privileged container"
	case len(h.CapAdd) > 0:
		return "the added capability " + h.CapAdd[0]
	case slices.ContainsFunc(h.SecurityOpt, func(o string) bool { return !strings.HasPrefix(o, "no-new-privileges") }):
		return securityOpt
	case syspaths.Without(h.MaskedPaths, syspaths.MaskedPaths()) || syspaths.Without(h.ReadonlyPaths, syspaths.ReadonlyPaths()):
		return "unmasking system paths"
	case logconfig.ChoosesReceiver(h.LogConfig.Config):
		return logAddress
	}
	return ""
}

// namespaces refuses those of every other container. It may have the host's, and its name may
// be another container's by the next start.
func namespaces(h *container.HostConfig) string {
	sharesWithHost := h.PidMode.IsHost() || h.IpcMode.IsHost() || h.UTSMode.IsHost() || h.UsernsMode.IsHost() || h.CgroupnsMode.IsHost()
	sharesWithContainer := h.PidMode.IsContainer() || h.IpcMode.IsContainer() || h.Cgroup.IsContainer()
	switch {
	case sharesWithHost:
		return hostNamespace
	case sharesWithContainer:
		return otherNamespace
	}
	return ""
}

func mounts(h *container.HostConfig) string {
	if len(h.VolumesFrom) > 0 {
		return "the mounts of another container"
	}
	for _, b := range h.Binds {
		if _, onlyReadsZone := ZoneFile(b); strings.HasPrefix(b, "/") && !onlyReadsZone {
			source, _, _ := strings.Cut(b, ":")
			return hostPath(source)
		}
	}
	for _, m := range h.Mounts {
		switch {
		case m.Type == mount.TypeBind && !readsZone(m):
			return hostPath(m.Source)
		case hasOptions(m):
			return mountOptions + ", at " + m.Target + ","
		}
	}
	return ""
}
