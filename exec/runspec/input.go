package runspec

import (
	"github.com/moby/moby/api/types/container"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// Input has everything that a specification depends on.
type Input struct {
	ID string
	// Config is the container's, merged with the image's; see [Merge].
	Config  container.Config
	Host    container.HostConfig
	Paths   Paths
	Machine Machine
	// Background is set for work that can be repeated, such as a build. It gets memory, processor time and disk
	// bandwidth after other containers.
	Background bool
}

// Paths has the files, mounts and devices that were prepared for the container.
type Paths struct {
	Rootfs string
	// Netns is the path of the network namespace; empty is the node's own.
	Netns string
	// PIDns and IPCns are the paths of namespaces of other containers to join. Shm is the
	// directory that comes with IPCns.
	PIDns, IPCns, Shm string
	// Cgroup is the cgroup's path below the root of the hierarchy.
	Cgroup string
	// Hostname, Hosts and Resolv are the paths of these files; empty means none.
	Hostname, Hosts, Resolv string
	// Init is the binary for containers that ask for an init.
	Init string
	// Mounts are the user's, with paths on the node.
	Mounts []Mount
	// Devices are the user's, with their numbers.
	Devices []Device
	// Disks are the numbers of the block devices that have limits, by their paths.
	Disks map[string]specs.LinuxBlockIODevice
}

// Mount is one of the user's mounts.
type Mount struct {
	// Tmpfs asks for a new file system. Else this is a bind mount of Source.
	Tmpfs    bool
	Source   string
	Target   string
	ReadOnly bool
	// Options are as in mount(8), and replace the defaults of their kind.
	Options []string
}

// Device is a device node and the container's access to it.
type Device struct {
	Node   specs.LinuxDevice
	Access string // of r, w and m
}

// Machine describes the abilities of this node.
type Machine struct {
	// SwapLimit says that swap can be limited.
	SwapLimit bool
	// BlockWeight says that containers can have shares of block devices. MemoryTuning
	// says that they can have a swappiness and be exempt from the OOM killer, which
	// cgroups of version 2 do not support.
	BlockWeight, MemoryTuning bool
	// CPUWeight says that containers can have shares of processor time.
	CPUWeight bool
	// NoSoftLimit says that the kernel takes a memory reservation and ignores it.
	NoSoftLimit bool
	// Raise says that the node may raise resource limits (CAP_SYS_RESOURCE).
	Raise bool
	// Capabilities are those that the node has and can grant, as "CAP_…". Known are all
	// that exist.
	Capabilities, Known []string
	// ReadOnlyTrees says that a mount can be read-only with all that is mounted
	// below it (Linux 5.12).
	ReadOnlyTrees bool
	// AppArmor says that the host's profiles would attach to programs in containers.
	AppArmor bool
	// RestrictsUserNamespaces says that an unprivileged process needs an AppArmor profile to
	// create a user namespace, as on Ubuntu 24.04.
	RestrictsUserNamespaces bool
	// Masked are paths of this machine to hide from containers, in addition to
	// [syspaths.MaskedPaths].
	Masked []string
}
