package compose

import (
	slash "path"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
)

const (
	// OwnSocket is where a node on a package install serves Docker's API.
	OwnSocket = "/run/skep.sock"
	// NotOnNode begins the constraints that keep tasks from the nodes without what they mount.
	NotOnNode = "node.id!="
)

// IsDockersSocket reports whether a path of a node is where programs look for Docker's API.
func IsDockersSocket(source string) bool {
	return strings.TrimPrefix(slash.Clean(source), "/var") == "/run/docker.sock"
}

// IsZoneFile reports whether a path of a node only says which time zone the node has.
func IsZoneFile(source string) bool {
	return slash.Clean(source) == "/etc/localtime" || slash.Clean(source) == "/etc/timezone"
}

// KeepNodePaths gives services what an earlier deployment has made of the paths of nodes. It is for a
// deployment that cannot ask the nodes which they have.
func (p Project) KeepNodePaths(running map[string]swarm.ServiceSpec) {
	for i := range p.Config.Services {
		s := &p.Config.Services[i]
		was := running[p.Name+"_"+s.Name].TaskTemplate
		if was.ContainerSpec == nil || len(s.Volumes) == 0 {
			continue
		}
		sourceAt := func(target string) string {
			if j := slices.IndexFunc(was.ContainerSpec.Mounts, func(m mount.Mount) bool { return m.Target == target }); j >= 0 {
				return was.ContainerSpec.Mounts[j].Source
			}
			return ""
		}
		s.Volumes = slices.DeleteFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return IsZoneFile(v.Source) && sourceAt(v.Target) == "" })
		for j, v := range s.Volumes {
			if IsDockersSocket(v.Source) && sourceAt(v.Target) == OwnSocket {
				s.Volumes[j].Source = OwnSocket
			}
		}
		if was.Placement != nil {
			ours := slices.DeleteFunc(slices.Clone(was.Placement.Constraints), func(c string) bool { return !strings.HasPrefix(c, NotOnNode) })
			s.Deploy.Placement.Constraints = unique(slices.Concat(s.Deploy.Placement.Constraints, ours))
		}
	}
}
