package appliance

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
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

	"skep/admin/config"
	"skep/admin/product"
	"skep/exec/containers"
	"skep/exec/logconfig"
	"skep/exec/tasks"
	"skep/store/object"
)

// Version and Commit are those of the binary; the build sets them.
var (
	Version = "dev"     //nolint:gochecknoglobals // the linker can set nothing else
	Commit  = "unknown" //nolint:gochecknoglobals // as above
)

// host describes the machine.
type host struct {
	id       string // stays the same for a data directory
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
}

func readHost(id, root string, file *config.Config) (*host, error) {
	h := &host{id: id, hostname: file.Hostname, root: root, generic: genericResources(file.Swarm.GenericResources), logDriver: file.Containers.Log.Driver}
	h.labels.Store(&file.Swarm.Labels)
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return nil, fmt.Errorf("uname: %w", err)
	}
	h.kernel = unix.ByteSliceToString(u.Release[:])
	if h.hostname == "" {
		h.hostname = unix.ByteSliceToString(u.Nodename[:])
	}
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

// osRelease reads /etc/os-release. It returns an empty map if there is none.
func osRelease() map[string]string {
	fields := map[string]string{}
	text, err := os.ReadFile("/etc/os-release")
	if err != nil {
		return fields
	}
	for sc := bufio.NewScanner(bytes.NewReader(text)); sc.Scan(); {
		key, value, ok := strings.Cut(sc.Text(), "=")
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
func (h *host) Info(context.Context) (system.Info, error) {
	cgroupVersion := "1"
	if cgroups.IsCgroup2UnifiedMode() {
		cgroupVersion = "2"
	}
	var labels []string
	values := *h.labels.Load()
	for _, k := range slices.Sorted(maps.Keys(values)) {
		labels = append(labels, k+"="+values[k])
	}
	return system.Info{
		ID:              h.id,
		Driver:          "overlay2",
		DriverStatus:    [][2]string{{"Supports d_type", "true"}, {"Native Overlay Diff", "true"}},
		Plugins:         system.PluginsInfo{Volume: []string{"local"}, Network: []string{"bridge", "host", "ipvlan", "macvlan", "null", "overlay"}, Log: logconfig.Drivers()},
		MemoryLimit:     true,
		SwapLimit:       containers.CanLimitSwap(),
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
		ServerVersion:   product.DockerVersion,
		Runtimes:        map[string]system.RuntimeWithStatus{"libcontainer": {Runtime: system.Runtime{Path: "libcontainer"}}},
		DefaultRuntime:  "libcontainer",
		// Containers go on when the daemon stops, as with Docker's live restore.
		LiveRestoreEnabled: true,
		GenericResources:   h.generic.Describe(),
		InitBinary:         "skep",
		SecurityOptions:    []string{"name=seccomp,profile=builtin", "name=cgroupns"},
		RegistryConfig:     &registry.ServiceConfig{IndexConfigs: map[string]*registry.IndexInfo{}},
		FirewallBackend:    &system.FirewallInfo{Driver: "nftables"},
	}, nil
}

// Version returns what `docker version` shows of the server. The API adds its own versions.
func (h *host) Version(context.Context) (system.VersionResponse, error) {
	return system.VersionResponse{
		Version:       Version,
		Os:            "linux",
		Arch:          runtime.GOARCH,
		GitCommit:     Commit,
		GoVersion:     runtime.Version(),
		KernelVersion: h.kernel,
	}, nil
}

// describe returns the node's description for the scheduler.
func (h *host) describe(tls swarm.TLSInfo) swarm.NodeDescription {
	return swarm.NodeDescription{
		Hostname: h.hostname,
		Platform: swarm.Platform{Architecture: arch(), OS: "linux"},
		Resources: swarm.Resources{
			NanoCPUs:         int64(runtime.NumCPU()) * 1e9,
			MemoryBytes:      h.memory,
			GenericResources: h.generic.Describe(),
		},
		Engine: swarm.EngineDescription{
			EngineVersion: Version,
			Labels:        object.WithFormat(*h.labels.Load()),
			Plugins: append(logPlugins(), []swarm.PluginDescription{
				{Type: "Network", Name: "bridge"},
				{Type: "Network", Name: "host"},
				{Type: "Network", Name: "null"},
				{Type: "Volume", Name: "local"},
			}...),
		},
		TLSInfo: tls,
	}
}

func logPlugins() (list []swarm.PluginDescription) {
	for _, name := range logconfig.Drivers() {
		list = append(list, swarm.PluginDescription{Type: "Log", Name: name})
	}
	return list
}
