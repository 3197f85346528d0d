package status

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"skep/admin/api"
	"skep/admin/config"
	"skep/appliance/nodefile/apply"
	"skep/exec/cdi"
	"skep/exec/containers/launch"
	"skep/exec/logconfig"
	"skep/exec/tasks"
	"skep/store/object"
)

// Build identifies the node's binary.
type Build struct{ Version, Commit string }

// Host describes the machine.
type Host struct {
	build    Build
	id       string
	hostname string
	root     string
	labels   atomic.Pointer[map[string]string]
	generic  tasks.Resources
	memory   int64
	kernel   string
	os       string
	osID     string
	// logDriver is the node file's, or empty.
	logDriver string
	devices   devices
}

// engineID returns the UUID by which tools tell engines apart. Clones of a machine differ in their
// names, and the nodes of one machine in their directories.
func engineID(machine, hostname, root string) string {
	sum := sha256.Sum256([]byte(machine + "\x00" + hostname + "\x00" + root))
	sum[6], sum[8] = sum[6]&0x0f|0x40, sum[8]&0x3f|0x80 // the version and variant of Docker's
	return fmt.Sprintf("%x-%x-%x-%x-%x", sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:16])
}

// ReadHost describes this machine. root is the node's data directory.
func ReadHost(build Build, root string, file *config.Config) (*Host, error) {
	h := &Host{build: build, hostname: file.Hostname, root: root, generic: apply.GenericResources(file.Swarm.GenericResources), logDriver: file.Containers.Log.Driver}
	h.labels.Store(&file.Swarm.Labels)
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return nil, fmt.Errorf("uname: %w", err)
	}
	h.kernel = unix.ByteSliceToString(u.Release[:])
	if h.hostname == "" {
		h.hostname = unix.ByteSliceToString(u.Nodename[:])
	}
	machine, _ := os.ReadFile("/etc/machine-id") // not every machine has one
	h.id = engineID(string(machine), h.hostname, root)
	var si unix.Sysinfo_t
	if err := unix.Sysinfo(&si); err != nil {
		return nil, fmt.Errorf("sysinfo: %w", err)
	}
	h.memory = int64(si.Totalram) * int64(si.Unit)
	release := osRelease()
	h.os, h.osID = release["PRETTY_NAME"], release["VERSION_ID"]
	if h.os == "" {
		h.os = "Linux"
	}
	return h, nil
}

// Name returns the host name of the node file, or else the machine's.
func (h *Host) Name() string { return h.hostname }

// GenericResources returns the generic resources of the node file.
func (h *Host) GenericResources() tasks.Resources { return h.generic }

// SetLabels replaces the engine's labels.
func (h *Host) SetLabels(labels map[string]string) { h.labels.Store(&labels) }

// osRelease reads /etc/os-release. It returns an empty map if there is none.
func osRelease() map[string]string {
	fields := map[string]string{}
	text, _ := os.ReadFile("/etc/os-release") // then it has no lines
	for line := range strings.Lines(string(text)) {
		key, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), "=")
		if !ok {
			continue
		}
		if plain, err := strconv.Unquote(value); err == nil {
			value = plain
		}
		fields[key] = value
	}
	return fields
}

// arch returns the machine's architecture as uname(1) names it.
func arch() string {
	switch runtime.GOARCH {
	case "amd64":
		return "x86_64"
	case "arm64":
		return "aarch64"
	}
	return runtime.GOARCH
}

// Info returns what `docker info` shows of the machine. The API adds the swarm and the
// numbers of containers and images.
func (h *Host) Info(context.Context) (system.Info, error) {
	cgroupVersion := "1"
	if cgroups.IsCgroup2UnifiedMode() {
		cgroupVersion = "2"
	}
	var labels []string
	values := *h.labels.Load()
	for _, k := range slices.Sorted(maps.Keys(values)) {
		labels = append(labels, k+"="+values[k])
	}
	files := h.Devices()
	runc := system.RuntimeWithStatus{Runtime: system.Runtime{Path: "runc"}}
	return system.Info{
		ID:              h.id,
		Driver:          "overlay2",
		DriverStatus:    [][2]string{{"Supports d_type", "true"}, {"Native Overlay Diff", "true"}},
		Plugins:         system.PluginsInfo{Volume: []string{"local", object.VolumeDriver}, Network: networkDrivers(), Log: logconfig.Drivers()},
		MemoryLimit:     true,
		SwapLimit:       launch.CanLimitSwap(),
		CPUCfsPeriod:    true,
		CPUCfsQuota:     true,
		CPUShares:       true,
		CPUSet:          true,
		PidsLimit:       true,
		IPv4Forwarding:  true,
		NGoroutines:     runtime.NumGoroutine(),
		SystemTime:      time.Now().UTC().Format(time.RFC3339Nano),
		LoggingDriver:   cmp.Or(h.logDriver, logconfig.JSONFile),
		CgroupDriver:    "cgroupfs",
		CgroupVersion:   cgroupVersion,
		KernelVersion:   h.kernel,
		OperatingSystem: h.os,
		OSVersion:       h.osID,
		OSType:          "linux",
		Architecture:    arch(),
		NCPU:            runtime.NumCPU(),
		MemTotal:        h.memory,
		DockerRootDir:   h.root,
		Name:            h.hostname,
		Labels:          labels,
		ServerVersion:   api.DockerVersion,
		// Tools offer these names for new containers. The runtime is runc's library.
		Runtimes:       map[string]system.RuntimeWithStatus{"runc": runc, "io.containerd.runc.v2": runc},
		DefaultRuntime: "runc",
		// Containers go on when the daemon stops, as with Docker's live restore.
		LiveRestoreEnabled: true,
		GenericResources:   append(h.generic.Describe(), files.Resources()...),
		CDISpecDirs:        cdi.Dirs(),
		DiscoveredDevices:  discovered(files),
		InitBinary:         "skep",
		SecurityOptions:    []string{"name=seccomp,profile=builtin", "name=cgroupns"},
		IndexServerAddress: "https://index.docker.io/v1/", // clients keep the login for Docker Hub under this name
		RegistryConfig:     &registry.ServiceConfig{IndexConfigs: map[string]*registry.IndexInfo{}},
		FirewallBackend:    &system.FirewallInfo{Driver: "nftables"},
	}, nil
}

// Version returns what `docker version` shows of the server. The API adds its own versions.
func (h *Host) Version(context.Context) (system.VersionResponse, error) {
	return system.VersionResponse{
		Version:       h.build.Version,
		Os:            "linux",
		Arch:          runtime.GOARCH,
		GitCommit:     h.build.Commit,
		GoVersion:     runtime.Version(),
		KernelVersion: h.kernel,
	}, nil
}

// Describe returns the node's description for the scheduler.
func (h *Host) Describe(tls swarm.TLSInfo) swarm.NodeDescription {
	d := swarm.NodeDescription{
		Hostname: h.hostname,
		Platform: swarm.Platform{Architecture: arch(), OS: "linux"},
		Resources: swarm.Resources{
			NanoCPUs:         int64(runtime.NumCPU()) * 1e9,
			MemoryBytes:      h.memory,
			GenericResources: h.generic.Describe(),
		},
		Engine: swarm.EngineDescription{
			EngineVersion: h.build.Version,
			Labels:        object.WithFormat(*h.labels.Load()),
			Plugins:       plugins(),
		},
		TLSInfo: tls,
	}
	h.Devices().AddTo(&d)
	return d
}

func networkDrivers() []string {
	return []string{"bridge", "host", "ipvlan", "macvlan", "null", "overlay"}
}

func plugins() (list []swarm.PluginDescription) {
	for _, name := range logconfig.Drivers() {
		list = append(list, swarm.PluginDescription{Type: "Log", Name: name})
	}
	for _, name := range networkDrivers() {
		list = append(list, swarm.PluginDescription{Type: "Network", Name: name})
	}
	return append(list, swarm.PluginDescription{Type: "Volume", Name: "local"})
}
