package containers

import (
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/exec/dockerpath"
)

// Tools that are written for Docker, such as log collectors, often mount paths below /var/lib/docker. On a node without
// Docker they would see an empty or stale folder, and fail silently. This file refuses such mounts for new containers,
// and finds them in running ones. Package dockerpath has the rules.

// checkDockerPaths refuses a mount that would be an empty folder in place of Docker's files. Tasks are not
// checked here, because a stored service with such a mount must keep running. The managers check new services.
func checkDockerPaths(node dockerpath.Node, h *container.HostConfig) error {
	if h == nil {
		return nil
	}
	var sources []string
	for _, b := range h.Binds {
		if source, _, hasTarget := strings.Cut(b, ":"); hasTarget {
			sources = append(sources, source)
		}
	}
	for _, m := range h.Mounts {
		if m.Type == mount.TypeBind {
			sources = append(sources, m.Source)
		}
	}
	for _, source := range sources {
		if node.Lacks(source) {
			return invalid("cannot mount %s: Docker is not installed on this node, so the mount would be an empty directory. %s", source, dockerpath.Advice(source))
		}
	}
	return nil
}

// DockerMount is a running container's mount of a path in Docker's data directory.
type DockerMount struct {
	// Service is empty for a container that is no task's.
	Container, Service, Path string
}

// MisleadingMounts returns the mounts that show neither this node's files nor those of a running Docker.
func (e *Engine) MisleadingMounts() (all []DockerMount) {
	for _, c := range e.index.all() {
		r := c.Record()
		for _, m := range r.Mounts {
			if m.Point.Type != mount.TypeBind || !c.Status().Running || !e.cfg.DockerPaths.Misleads(m.Mount.Source) {
				continue
			}
			found := DockerMount{Container: r.Name, Path: m.Mount.Source}
			if r.IsTask() {
				found.Service = r.Config.Labels[labelServiceName]
			}
			all = append(all, found)
		}
	}
	return all
}
