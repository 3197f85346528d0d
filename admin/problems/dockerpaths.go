package problems

import (
	"cmp"
	"slices"

	"skep/exec/dockerpath"
)

// DockerMount is a mount in Docker's data directory that has none of this node's files. Its fields are
// those of the type in package exec/containers.
type DockerMount struct{ Container, Service, Path string }

// dockerMounts finds the tools that work on an empty folder, or on what a stopped Docker has left.
func dockerMounts(f Facts) (all []Problem) {
	var mounts []DockerMount
	for _, m := range f.Machine.DockerMounts {
		if m.Service != "" {
			m.Container = "" // the problem outlasts a task, and is the same for all of them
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
		all = append(all, p.WithPart(m.Path).WithDetails("Docker does not run here, so the folder is empty or out of date", dockerpath.Advice(m.Path)))
	}
	return all
}
