package engine

import (
	"fmt"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
)

// volatileWarnings names the writable mounts of directories whose content ends with the machine's run.
func (a *API) volatileWarnings(h *container.HostConfig) (warnings []string) {
	var sources []string
	for _, b := range h.Binds {
		if parts := strings.Split(b, ":"); len(parts) < 3 || !strings.Contains(","+parts[2]+",", ",ro,") {
			sources = append(sources, parts[0])
		}
	}
	for _, m := range h.Mounts {
		if m.Type == mount.TypeBind && !m.ReadOnly {
			sources = append(sources, m.Source)
		}
	}
	for _, source := range sources {
		if a.Volatile != nil && a.Volatile(source) {
			warnings = append(warnings, fmt.Sprintf("%s is in memory on the OS image: what is written there is lost at a reboot; use a volume, or a directory in /srv", source))
		}
	}
	return warnings
}

// serviceWarnings names what a service asks for in vain.
func (a *API) serviceWarnings(spec swarm.ServiceSpec) []string {
	warnings := endpointWarnings(spec)
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		warnings = append(warnings, a.volatileWarnings(&container.HostConfig{Mounts: c.Mounts})...)
	}
	return warnings
}
