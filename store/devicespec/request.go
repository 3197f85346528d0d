package devicespec

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"tags.cncf.io/container-device-interface/pkg/parser"
)

// Docker describes both --gpus and --device NAME by a container.DeviceRequest. This file validates such requests and
// parses the names in them. In the full name nvidia.com/gpu=0, the vendor is nvidia.com, the class is gpu, and the two
// together are the kind.

const (
	// Driver is the driver of a request that has full names.
	Driver = "cdi"
	// All is the name of the device that stands for all of its kind.
	All = "all"

	gpuClass = "gpu"
	// capabilities are those that a GPU's CDI file provides: it mounts all libraries of the driver.
	capabilities = "gpu nvidia amd compute utility graphics video display compat32 ngx"
)

// IsName reports whether text is a device's full name, VENDOR/CLASS=NAME.
func IsName(text string) bool { return parser.IsQualifiedName(text) }

// IsKind reports whether the kind of a generic resource is one of CDI, VENDOR/CLASS. The kinds of a
// node file have no slash.
func IsKind(kind string) bool { return strings.Contains(kind, "/") }

// Class returns the class of a kind or of a full name, such as gpu.
func Class(name string) string {
	kind, _, _ := strings.Cut(name, "=")
	_, class, _ := strings.Cut(kind, "/")
	return class
}

// Named returns the request for devices with these full names.
func Named(names ...string) container.DeviceRequest {
	return container.DeviceRequest{Driver: Driver, DeviceIDs: names}
}

// IsEmpty reports whether a request asks for no device, as --gpus 0 does.
func IsEmpty(r container.DeviceRequest) bool { return r.Count == 0 && len(r.DeviceIDs) == 0 }

// Classes returns the classes of the devices that requests ask for, each once.
func Classes(requests []container.DeviceRequest) (classes []string) {
	for _, r := range requests {
		if r.Count != 0 {
			classes = append(classes, gpuClass)
		}
		for _, id := range r.DeviceIDs {
			if IsName(id) {
				classes = append(classes, Class(id))
			} else {
				classes = append(classes, gpuClass)
			}
		}
	}
	slices.Sort(classes)
	return slices.Compact(classes)
}

// Check refuses a request that no node can meet.
func Check(r container.DeviceRequest) error {
	switch {
	case r.Count != 0 && len(r.DeviceIDs) > 0:
		return errors.New("cannot set both Count and DeviceIDs on device request: specify either a count or device IDs")
	case len(r.Options) > 0:
		return errors.New("a device request does not accept options: devices are configured by the node's CDI files")
	case r.Driver == Driver && r.Count != 0:
		return errors.New("driver cdi does not accept a count: specify device names such as nvidia.com/gpu=0")
	}
	for _, id := range r.DeviceIDs {
		isShort := r.Driver != Driver && parser.ValidateDeviceName(id) == nil
		if !isShort && !IsName(id) {
			return fmt.Errorf("%.80q is not the name of a CDI device: want one such as nvidia.com/gpu=0", id)
		}
	}
	if r.Driver != Driver && len(r.Capabilities) > 0 && !slices.ContainsFunc(r.Capabilities, areProvided) {
		return fmt.Errorf("a GPU does not have the capabilities %.80q: want some of %s, or specify another device by its CDI name",
			strings.Join(r.Capabilities[0], ","), strings.ReplaceAll(capabilities, " ", ", "))
	}
	return nil
}

// areProvided reports whether a GPU has all of the wanted capabilities. A request lists alternative sets of them.
func areProvided(wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(c string) bool { return !slices.Contains(strings.Fields(capabilities), c) })
}

// vendorOf returns the vendor that a request for GPUs asks for, such as nvidia.com, or "" if any will do. The request
// can name it as its driver, or among its capabilities.
func vendorOf(r container.DeviceRequest) string {
	name := r.Driver
	if i := slices.IndexFunc(r.Capabilities, areProvided); name == "" && i >= 0 {
		for _, c := range r.Capabilities[i] {
			if c == "nvidia" || c == "amd" {
				name = c
			}
		}
	}
	if name == "" || strings.Contains(name, ".") {
		return name
	}
	return name + ".com"
}
