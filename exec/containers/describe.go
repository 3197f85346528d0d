package containers

import (
	"cmp"
	"path/filepath"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/storage"

	"skep/exec/containers/netconf"
	"skep/exec/containers/record"
	"skep/exec/runspec"
)

// describeRecord describes a container without its state and networks.
func describeRecord(r *record.Container, dirs record.Dirs, m *runspec.Machine) container.InspectResponse {
	cmd := runspec.Command(&r.Config)
	host := withDefaults(r.Host, m)
	host.NetworkMode = r.ShownMode()
	host.Links = netconf.ShownLinks(r)
	dir := dirs.Dir(r.ID)
	return container.InspectResponse{
		ID: r.ID, Created: r.Created.Format(time.RFC3339Nano), Path: cmd[0], Args: cmd[1:],
		Image: r.ImageID, Name: "/" + r.Name, Driver: "overlay2", Platform: "linux",
		HostnamePath: filepath.Join(dir, "hostname"), HostsPath: filepath.Join(dir, "hosts"),
		ResolvConfPath: filepath.Join(dir, "resolv.conf"), LogPath: filepath.Join(dirs.LogDir(r.ID), "log"),
		HostConfig: &host, Config: &r.Config, Mounts: apiMounts(r),
		GraphDriver: &storage.DriverData{Name: "overlay2", Data: map[string]string{"UpperDir": filepath.Join(dir, "upper"), "WorkDir": filepath.Join(dir, "work")}},
	}
}

// withDefaults returns the configuration with defaults for the settings that are not set.
func withDefaults(h container.HostConfig, m *runspec.Machine) container.HostConfig {
	h.LogConfig.Type = cmp.Or(h.LogConfig.Type, "json-file")
	if h.LogConfig.Config == nil {
		h.LogConfig.Config = map[string]string{}
	}
	h.RestartPolicy.Name = cmp.Or(h.RestartPolicy.Name, container.RestartPolicyDisabled)
	h.Runtime = cmp.Or(h.Runtime, "runc")
	h.ShmSize = cmp.Or(h.ShmSize, runspec.DefaultShm)
	if h.Memory > 0 && h.MemorySwap == 0 {
		h.MemorySwap = 2 * h.Memory
		if !m.SwapLimit {
			h.MemorySwap = -1
		}
	}
	h.IpcMode = cmp.Or(h.IpcMode, container.IPCModePrivate)
	h.CgroupnsMode = cmp.Or(h.CgroupnsMode, container.CgroupnsModePrivate)
	h.MaskedPaths, h.ReadonlyPaths = m.Paths(&h)
	return h
}

// describeState describes a container's state. health is nil without a health check.
func describeState(s *record.Status, health *container.Health) *container.State {
	out := &container.State{
		Status: s.State(), Running: s.Running, Paused: s.Paused, Restarting: s.Restarting,
		OOMKilled: s.OOMKilled, Pid: s.Pid, ExitCode: s.ExitCode, Error: s.Error,
		StartedAt: s.StartedAt.Format(time.RFC3339Nano), FinishedAt: s.FinishedAt.Format(time.RFC3339Nano),
	}
	if health != nil {
		h := *health
		out.Health = &h
	}
	return out
}

func apiMounts(r *record.Container) []container.MountPoint {
	list := []container.MountPoint{}
	for _, m := range r.Mounts {
		if !m.Hidden {
			list = append(list, m.Point)
		}
	}
	return list
}
