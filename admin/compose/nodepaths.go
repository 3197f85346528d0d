package compose

import (
	"fmt"
	slash "path"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/dockerpath"
)

const (
	// OwnSocket is where a node on a package install serves Docker's API.
	OwnSocket = "/run/skep.sock"
	// NotOnNode begins the constraints that keep tasks from the nodes without what they mount.
	NotOnNode = "node.id!="
)

// IsZoneFile reports whether a path of a node only says which time zone the node has.
func IsZoneFile(source string) bool {
	return slash.Clean(source) == "/etc/localtime" || slash.Clean(source) == "/etc/timezone"
}

// KeepNodePaths gives services what an earlier deployment has made of the paths of nodes. It is for a
// deployment that cannot ask the nodes which they have. The warnings name the mounts that it leaves out.
func (p Project) KeepNodePaths(running map[string]swarm.ServiceSpec) (warnings []string) {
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
		isLeftOut := func(v types.ServiceVolumeConfig) bool { return IsZoneFile(v.Source) && sourceAt(v.Target) == "" }
		for _, v := range s.Volumes {
			if isLeftOut(v) {
				warnings = append(warnings, fmt.Sprintf("service %s runs without %s, and the nodes may lack it, so it is left out: set the variable TZ instead", s.Name, v.Source))
			}
		}
		s.Volumes = slices.DeleteFunc(s.Volumes, isLeftOut)
		for j, v := range s.Volumes {
			if dockerpath.IsSocket(v.Source) && sourceAt(v.Target) == OwnSocket {
				s.Volumes[j].Source = OwnSocket
			}
		}
		if was.Placement != nil {
			ours := slices.DeleteFunc(slices.Clone(was.Placement.Constraints), func(c string) bool { return !strings.HasPrefix(c, NotOnNode) })
			s.Deploy.Placement.Constraints = unique(slices.Concat(s.Deploy.Placement.Constraints, ours))
		}
	}
	return warnings
}
