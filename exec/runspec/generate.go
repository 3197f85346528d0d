package runspec

import (
	"maps"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"skep/store/devicespec"
	"skep/store/errkind"
)

// Generate makes a container's specification. Its process has no user yet: exec/reexec
// looks the name up in the container's root file system. Warnings name the settings that
// this node ignores because its kernel does not support them.
func Generate(in *Input) (_ *specs.Spec, warnings []string, err error) {
	warn := func(text string) { warnings = append(warnings, text) }
	if in.Host.UTSMode.IsHost() && in.Config.Hostname != "" {
		return nil, nil, errkind.Errorf(errdefs.ErrInvalidArgument, "conflicting options: hostname and the UTS mode")
	}
	if err = in.checkTrees(); err != nil {
		return nil, nil, err
	}
	proc, err := in.process()
	if err != nil {
		return nil, nil, err
	}
	res, err := in.resources(warn)
	if err != nil {
		return nil, nil, err
	}
	proc.OOMScoreAdj = in.oomScore(warn)
	if in.Background {
		in.lowerPriority(proc, res)
	}
	s := &specs.Spec{
		Version:    specs.Version,
		Process:    proc,
		Root:       &specs.Root{Path: in.Paths.Rootfs, Readonly: in.Host.ReadonlyRootfs},
		Hostname:   Hostname(in.ID, &in.Config),
		Domainname: in.Config.Domainname,
		Mounts:     in.mounts(),
		Linux: &specs.Linux{
			CgroupsPath: in.Paths.Cgroup,
			Namespaces:  in.namespaces(),
			Resources:   res,
			Sysctl:      in.sysctls(),
		},
	}
	if in.Host.UTSMode.IsHost() {
		s.Hostname, s.Domainname = "", ""
	}
	if slices.ContainsFunc(in.Paths.Mounts, Mount.Shared) {
		s.Linux.RootfsPropagation = "slave" // by default the runtime makes slaves of all mounts below, too
	}
	if isTrue(in.Host.Init) && !in.Host.PidMode.IsPrivate() {
		warn("The container gets no init process of its own, because it joins another PID namespace.")
	}
	if slices.ContainsFunc(in.Host.DeviceRequests, devicespec.IsEmpty) {
		warn("A GPU request has the count 0, so the container gets no GPU. To use all GPUs, set the count to 'all'.")
	}
	for _, d := range in.Paths.Devices {
		s.Linux.Devices = append(s.Linux.Devices, d.Node)
	}
	return s, warnings, in.secure(s)
}

func (in *Input) namespaces() []specs.LinuxNamespace {
	list := []specs.LinuxNamespace{{Type: specs.MountNamespace}}
	if in.Paths.Netns != "" {
		list = append(list, specs.LinuxNamespace{Type: specs.NetworkNamespace, Path: in.Paths.Netns})
	}
	if !in.Host.UTSMode.IsHost() {
		list = append(list, specs.LinuxNamespace{Type: specs.UTSNamespace})
	}
	if !in.Host.IpcMode.IsHost() {
		list = append(list, specs.LinuxNamespace{Type: specs.IPCNamespace, Path: in.Paths.IPCns})
	}
	if !in.Host.PidMode.IsHost() {
		list = append(list, specs.LinuxNamespace{Type: specs.PIDNamespace, Path: in.Paths.PIDns})
	}
	if !in.Host.CgroupnsMode.IsHost() {
		list = append(list, specs.LinuxNamespace{Type: specs.CgroupNamespace})
	}
	return list
}

func (in *Input) sysctls() map[string]string {
	all := map[string]string{}
	if in.Paths.Netns != "" {
		all["net.ipv4.ip_unprivileged_port_start"] = "0"
		all["net.ipv4.ping_group_range"] = "0 2147483647"
	}
	maps.Copy(all, in.Host.Sysctls)
	return all
}
