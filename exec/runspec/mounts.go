package runspec

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/opencontainers/runtime-spec/specs-go"

	"skep/store/labelspec"
)

const (
	initTarget = "/sbin/docker-init" // this binary runs as init if it is started by this name: see SKEP_INIT in exec/shim/init.c
	// DefaultShm is the size of /dev/shm, in bytes.
	DefaultShm = 64 << 20
)

// mounts returns the container's mounts in the order in which they are made: Docker's defaults,
// then the user's.
func (in *Input) mounts() []specs.Mount {
	shm := cmp.Or(in.Host.ShmSize, DefaultShm)
	sys, cgroup := "ro", "ro"
	if in.Host.Privileged {
		sys, cgroup = "rw", "rw"
	}
	list := []specs.Mount{
		{Destination: "/proc", Type: "proc", Source: "proc", Options: []string{"nosuid", "noexec", "nodev"}},
		{Destination: "/dev", Type: "tmpfs", Source: "tmpfs", Options: []string{"nosuid", "strictatime", "mode=755", "size=65536k"}},
		{Destination: "/dev/pts", Type: "devpts", Source: "devpts", Options: []string{"nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620", "gid=5"}},
		{Destination: "/sys", Type: "sysfs", Source: "sysfs", Options: []string{"nosuid", "noexec", "nodev", sys}},
		{Destination: "/sys/fs/cgroup", Type: "cgroup", Source: "cgroup", Options: []string{cgroup, "nosuid", "noexec", "nodev"}},
		// This shows the queues of the IPC namespace, also if that is the machine's, which need not have mounted them.
		{Destination: "/dev/mqueue", Type: "mqueue", Source: "mqueue", Options: []string{"nosuid", "noexec", "nodev"}},
	}
	switch {
	case in.Host.IpcMode.IsHost():
		list = append(list, specs.Mount{Destination: "/dev/shm", Type: "bind", Source: "/dev/shm", Options: []string{"rbind", "nosuid", "noexec", "nodev"}})
	case in.Paths.Shm != "": // A container that joins another's IPC namespace shares its /dev/shm, too.
		list = append(list, specs.Mount{Destination: "/dev/shm", Type: "bind", Source: in.Paths.Shm, Options: []string{"rbind", "rprivate"}})
	case !in.Host.IpcMode.IsNone():
		list = append(list, specs.Mount{Destination: "/dev/shm", Type: "tmpfs", Source: "shm", Options: []string{"nosuid", "noexec", "nodev", "mode=1777", fmt.Sprintf("size=%d", shm)}})
	}
	for _, f := range [][2]string{
		{"/etc/resolv.conf", in.Paths.Resolv}, {"/etc/hostname", in.Paths.Hostname}, {"/etc/hosts", in.Paths.Hosts},
	} {
		if f[1] != "" {
			list = append(list, Mount{Source: f[1], ReadOnly: in.Host.ReadonlyRootfs}.spec(f[0], false))
		}
	}
	if in.wantsInit() {
		list = append(list, specs.Mount{Destination: initTarget, Type: "bind", Source: in.Paths.Init, Options: []string{"bind", "ro"}})
	}
	return in.userMounts(list)
}

// userMounts adds the user's mounts, parents before children. One with the target of a
// default mount replaces it.
func (in *Input) userMounts(list []specs.Mount) []specs.Mount {
	mine := slices.Clone(in.Paths.Mounts)
	slices.SortStableFunc(mine, func(a, b Mount) int {
		return cmp.Compare(strings.Count(path.Clean(a.Target), "/"), strings.Count(path.Clean(b.Target), "/"))
	})
	for _, m := range mine {
		target := path.Clean(m.Target)
		list = slices.DeleteFunc(list, func(d specs.Mount) bool { return d.Destination == target })
		list = append(list, m.spec(target, in.Machine.ReadOnlyTrees && !in.bindOptions(target).ReadOnlyNonRecursive))
	}
	return list
}

// bindOptions returns the user's options of a bind mount.
func (in *Input) bindOptions(target string) mount.BindOptions {
	for _, m := range in.Host.Mounts {
		if path.Clean(m.Target) == target && m.BindOptions != nil {
			return *m.BindOptions
		}
	}
	return mount.BindOptions{}
}

// checkTrees rejects bind-recursive=readonly on a kernel that cannot make the mounts below
// a mount read-only.
func (in *Input) checkTrees() error {
	for _, m := range in.Host.Mounts {
		if o := m.BindOptions; o != nil && o.ReadOnlyForceRecursive && m.ReadOnly && !in.Machine.ReadOnlyTrees {
			return Unsupported("bind-recursive=readonly", "it needs Linux 5.12")
		}
	}
	return nil
}

// spec converts m to an OCI mount at target. The option "ro" leaves the mounts below a bind
// mount writable. If trees is set, "rro" (Linux 5.12) makes them read-only, too.
func (m Mount) spec(target string, trees bool) specs.Mount {
	opts := slices.Clone(m.Options)
	if m.Tmpfs {
		// The API refuses the others, but a stored spec may have them. The kernel does not know "defaults".
		opts = slices.DeleteFunc(opts, func(option string) bool { return !labelspec.IsTmpfsOption(option) || option == "defaults" })
		if len(opts) == 0 {
			opts = []string{"noexec", "nosuid", "nodev"}
		}
		if m.ReadOnly {
			opts = append(opts, "ro")
		}
		return specs.Mount{Destination: target, Type: "tmpfs", Source: "tmpfs", Options: opts}
	}
	if !slices.Contains(opts, "bind") && !slices.Contains(opts, "rbind") {
		opts = append(opts, "rbind")
	}
	if !slices.ContainsFunc(opts, propagation) {
		opts = append(opts, "rprivate")
	}
	if m.ReadOnly {
		opts = append(opts, "ro")
		if slices.Contains(opts, "rbind") && trees {
			opts = append(opts, "rro")
		}
	}
	return specs.Mount{Destination: target, Type: "bind", Source: m.Source, Options: opts}
}

// Shared reports whether mounts that the container makes below this one appear on the node.
func (m Mount) Shared() bool {
	return !m.Tmpfs && (slices.Contains(m.Options, "shared") || slices.Contains(m.Options, "rshared"))
}

func propagation(opt string) bool {
	switch opt {
	case "private", "rprivate", "slave", "rslave", "shared", "rshared":
		return true
	}
	return false
}
