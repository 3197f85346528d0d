// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"fmt"
	"path"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

// Before a move, the user must be able to see what happens to all data. This file writes one sentence for each mount
// of each service, which says whether its data is copied, stays where it is, or is lost.

// data adds a sentence about the mount at target of a service or a container.
func (f *Findings) data(owner, target, format string, args ...any) {
	f.Data = with(f.Data, owner+":"+path.Clean(target)+" "+fmt.Sprintf(format, args...))
}

// addData says what becomes of each mount of the group's tasks.
func (g *Group) addData(in Input) {
	for _, s := range g.Services {
		g.addMounts(in, s.Spec, g.Volumes)
		// Only the containers show the volumes that an image declares.
		in.eachContainer(func(_ swarm.Node, c api.SurveyedContainer) {
			for _, target := range sortedKeys(c.Volumes) {
				inSpec := slices.ContainsFunc(mountsOf(s.Spec), func(m mount.Mount) bool { return path.Clean(m.Target) == path.Clean(target) })
				if c.Service == s.Spec.Name && !inSpec {
					g.data(c.Service, target, "%s", fate(in, mount.Mount{Type: mount.TypeVolume}, nil))
					g.leavesAnonymous(in, c.Service, target)
				}
			}
		})
	}
}

func mountsOf(spec swarm.ServiceSpec) []mount.Mount {
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		return c.Mounts
	}
	return nil
}

// addMounts adds a sentence for each mount in a spec. copies are the volumes that the move copies.
func (f *Findings) addMounts(in Input, spec swarm.ServiceSpec, copies []Volume) {
	for _, m := range mountsOf(spec) {
		f.data(spec.Name, m.Target, "%s", fate(in, m, copies))
	}
}

// fate says what a mount is, and what becomes of its data.
func fate(in Input, m mount.Mount, copies []Volume) string {
	stays := "which stays where it is, and is the same in Skep"
	if in.remote() {
		stays = "which stays on the old machines"
	}
	switch {
	case isDockerSocket(m):
		return "is Docker's socket, and is replaced by Skep's socket"
	case m.Type == mount.TypeBind:
		return "is the path " + m.Source + ", " + stays
	case m.Type == mount.TypeTmpfs, optionsOf(m)["type"] == "tmpfs":
		return "is in memory, and starts empty, as it does after every restart"
	case m.Type != mount.TypeVolume:
		return "is a mount of the type " + string(m.Type) + ", which does not move"
	case m.Source == "":
		return "is an anonymous volume: Docker deletes it with its task, and Skep starts with an empty one"
	case hostPath(m) != "":
		return "is volume " + m.Source + " for " + hostPath(m) + ", " + stays
	case len(optionsOf(m)) > 0:
		return "is volume " + m.Source + " with options: Skep mounts the same source, and nothing is copied"
	}
	return "is volume " + m.Source + ", " + fateOfVolume(in, m.Source, copies)
}

// fateOfVolume says from which machines a plain named volume is copied, or why it is not. Docker's volumes are
// local, so several machines may have different data under one name.
func fateOfVolume(in Input, name string, copies []Volume) string {
	var from []string
	for _, v := range copies {
		if v.Name == name {
			from = append(from, v.Node)
		}
	}
	others := slices.DeleteFunc(holders(in, name), func(node string) bool { return slices.Contains(from, node) })
	notCopied := len(from) == 0
	takenInSkep := in.Skep != nil && slices.Contains(in.Skep.Volumes, name)
	placeUnknown := in.Skep == nil && !in.ranWith(name)
	switch {
	case notCopied && takenInSkep:
		return "which is not copied: Skep has a volume of that name"
	case notCopied && placeUnknown:
		return "which cannot be located until Skep runs on the machines"
	case notCopied:
		return "which is not copied"
	case len(others) > 0:
		return "which is copied from " + in.Docker.hostnames(from) + ". The volume with the same name on " + describe(in, name, others) + " stays in Docker"
	}
	return "which is copied from " + in.Docker.hostnames(from)
}

// ranWith reports whether Docker remembers a task that mounted a volume. If not, the volume can only be found by
// asking the machines, which needs Skep's nodes on them.
func (in Input) ranWith(volume string) bool {
	return slices.ContainsFunc(in.Docker.Services, func(s swarm.Service) bool {
		return slices.ContainsFunc(namedVolumes(s.Spec), func(m mount.Mount) bool { return m.Source == volume }) && len(in.Docker.nodesOf(s.ID, false)) > 0
	})
}
