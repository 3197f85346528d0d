package compose

import (
	slash "path"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/dockerpath"
	"skep/store/warning"
)

const (
	// OwnSocket is where a node on a package install serves Docker's API.
	OwnSocket = "/run/skep.sock"
	// NotOnNode is the prefix of the placement constraints that keep a service off the nodes that lack its data.
	NotOnNode = "node.id!="
)

// IsZoneFile reports whether a path of a node only says which time zone the node has.
func IsZoneFile(source string) bool {
	return slash.Clean(source) == "/etc/localtime" || slash.Clean(source) == "/etc/timezone"
}

// KeepNodePaths repeats the adjustments that an earlier deployment made to the services' bind mounts.
//
// An admin's deployment asks the nodes which paths they have. It then drops a missing time zone file, replaces
// Docker's socket with Skep's, and excludes the nodes that lack a path. A deployment that cannot ask the nodes, such
// as an operator's, would undo all that. So these three adjustments are copied from running, which has the deployed
// specs by name. The warnings name the mounts that are dropped.
func (p Project) KeepNodePaths(running map[string]swarm.ServiceSpec) (warnings warning.List) {
	for i := range p.Config.Services {
		s := &p.Config.Services[i]
		deployed := running[p.Name+"_"+s.Name].TaskTemplate
		if deployed.ContainerSpec == nil || len(s.Volumes) == 0 {
			continue
		}
		sourceAt := func(target string) string {
			if j := slices.IndexFunc(deployed.ContainerSpec.Mounts, func(m mount.Mount) bool { return m.Target == target }); j >= 0 {
				return deployed.ContainerSpec.Mounts[j].Source
			}
			return ""
		}
		isLeftOut := func(v types.ServiceVolumeConfig) bool { return IsZoneFile(v.Source) && sourceAt(v.Target) == "" }
		for _, v := range s.Volumes {
			if isLeftOut(v) {
				warnings = append(warnings, warning.Once(warning.TimeZoneNotMounted, s.Name+" "+v.Source,
					"service %s currently runs without the time zone file %s, and the nodes may not have it, so it is not mounted: set the environment variable TZ instead", s.Name, v.Source))
			}
		}
		s.Volumes = slices.DeleteFunc(s.Volumes, isLeftOut)
		for j, v := range s.Volumes {
			if dockerpath.IsSocket(v.Source) && sourceAt(v.Target) == OwnSocket {
				s.Volumes[j].Source = OwnSocket
			}
		}
		if deployed.Placement != nil {
			exclusions := slices.DeleteFunc(slices.Clone(deployed.Placement.Constraints), func(c string) bool { return !strings.HasPrefix(c, NotOnNode) })
			s.Deploy.Placement.Constraints = unique(slices.Concat(s.Deploy.Placement.Constraints, exclusions))
		}
	}
	return warnings
}
