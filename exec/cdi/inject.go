package cdi

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// Find returns the full names of the devices that satisfy the requests. If one is missing, the error lists the devices
// that the node has, and any broken files.
func (f Files) Find(requests []container.DeviceRequest) ([]string, error) {
	const mostNames = 12
	names, missing := f.Resolve(requests)
	if missing == "" {
		return names, nil
	}
	text := fmt.Sprintf("the container needs %s, but the CDI files in %s", missing, strings.Join(f.dirs, " and "))
	if len(f.Names) == 0 {
		text += " have no devices; create a CDI file with the vendor's tool, such as 'nvidia-ctk cdi generate'"
	} else {
		text += " have only " + strings.Join(f.Names[:min(len(f.Names), mostNames)], ", ")
	}
	if len(f.Names) > mostNames {
		text += " and others that 'docker info' lists"
	}
	parts := []string{text}
	for _, path := range slices.Sorted(maps.Keys(f.Broken)) {
		parts = append(parts, path+" is broken: "+f.Broken[path])
	}
	return nil, errors.New(strings.Join(parts, "; "))
}

// Inject adds devices that [Files.Find] has returned to a specification, with their mounts, variables,
// groups and hooks.
func (f Files) Inject(spec *specs.Spec, names []string) error {
	for _, name := range names {
		if err := f.checkPaths(name); err != nil {
			return err
		}
	}
	if _, err := f.cache.InjectDevices(spec, names...); err != nil {
		return fmt.Errorf("add %s: %w", strings.Join(names, ", "), err)
	}
	return nil
}

// checkPaths returns an error if a device node or a mount of a device does not exist on the host. That happens after
// each update of the driver, until the CDI file is generated again. The runtime would fail too, but its error would not
// say what to do.
func (f Files) checkPaths(name string) error {
	device := f.cache.GetDevice(name)
	file := device.GetSpec()
	var paths []string
	for _, n := range slices.Concat(file.ContainerEdits.DeviceNodes, device.ContainerEdits.DeviceNodes) {
		if n.Major == 0 && n.Type != "p" { // with its numbers, a node need not exist on the host
			paths = append(paths, cmp.Or(n.HostPath, n.Path))
		}
	}
	for _, m := range slices.Concat(file.ContainerEdits.Mounts, device.ContainerEdits.Mounts) {
		if m.Type == "bind" || slices.Contains(m.Options, "bind") || slices.Contains(m.Options, "rbind") {
			paths = append(paths, m.HostPath)
		}
	}
	for _, path := range paths {
		if _, err := os.Stat(path); err != nil {
			return fmt.Errorf("device %s: %w: load the driver, or generate %s again", name, err, file.GetPath())
		}
	}
	return nil
}
