package stackcmd

import (
	"fmt"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/rights"
	"skep/store/labelspec"
	"skep/store/object"
)

// consequences returns what a deployment does that cannot be taken back, or that gives a service which
// runs more rights. The file may be one that an earlier version deployed without either.
func (p *prepared) consequences(running map[string]swarm.ServiceSpec) (list []string) {
	if level := p.neededLevel(); level > p.server.levels.Level && level <= p.server.levels.Highest {
		list = append(list, fmt.Sprintf("this raises the swarm's format level from %d to %d, after which you cannot downgrade to a version without that level", p.server.levels.Level, level))
	}
	for _, s := range p.Config.Services {
		was := running[p.Name+"_"+s.Name].TaskTemplate.ContainerSpec
		options := labelspec.Options(s.Labels)
		for _, label := range slices.Sorted(maps.Keys(options)) {
			if what := rights.Labels(map[string]string{label: options[label]}); was != nil && what != "" && was.Labels[label] != options[label] {
				list = append(list, fmt.Sprintf("service %s gets access to the host that it has not had so far: %s (%s)", s.Name, what, label))
			}
		}
	}
	return list
}

func (p *prepared) neededLevel() object.Format {
	hasDriver := false
	for _, v := range p.Config.Volumes {
		hasDriver = hasDriver || v.Driver == object.VolumeDriver
	}
	switch {
	case hasDriver || p.folders.CreatesVolumes():
		return min(api.ComposeLevel, p.server.levels.Highest)
	case p.NeedsLabels && !p.server.ignoresLabels():
		return labelsLevel
	}
	return 0
}
