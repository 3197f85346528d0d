package problems

import (
	"cmp"
	"slices"

	"skep/exec/dockerpath"
)

// DockerMount is a container's bind mount of a path below /var/lib/docker, on a node where Docker does not run.
// Service is empty for a standalone container. The fields match those of the type in package exec/containers, which
// this package may not import.
type DockerMount struct{ Container, Service, Path string }

// dockerMounts reports the containers and services that mount Docker's data directory in vain. They are typically
// monitoring tools, which then silently see an empty folder, or the stale files of a stopped Docker.
func dockerMounts(f Facts) (all []Problem) {
	var mounts []DockerMount
	for _, m := range f.Machine.DockerMounts {
		if m.Service != "" {
			m.Container = "" // report the service once, and not each of its tasks
		}
		mounts = append(mounts, m)
	}
	slices.SortFunc(mounts, func(a, b DockerMount) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Container, b.Container), cmp.Compare(a.Path, b.Path))
	})
	for _, m := range slices.Compact(mounts) {
		p := New(ContainerDockerPath, m.Container, m.Path).WithHint("skep inspect --format '{{json .Mounts}}' " + m.Container)
		if m.Service != "" {
			p = New(ServiceDockerPath, m.Service, m.Path).WithHint("skep service inspect --pretty " + m.Service)
		}
		all = append(all, p.WithPart(m.Path).WithDetails("Docker does not run here, so the directory is empty or out of date", dockerpath.Advice(m.Path)))
	}
	return all
}
