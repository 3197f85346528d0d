package stackcmd

import (
	"maps"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/rights"
	"skep/store/labelspec"
	"skep/store/warning"
)

// hostAccessWarnings returns a warning for each label that gives a deployed service access to the host that it did not
// have before. The file need not have changed: the running service may have been deployed from it without those labels.
func (p *prepared) hostAccessWarnings(running map[string]swarm.ServiceSpec) (list warning.List) {
	for _, s := range p.Config.Services {
		deployed := running[p.Name+"_"+s.Name].TaskTemplate.ContainerSpec
		options := labelspec.Options(s.Labels)
		for _, label := range slices.Sorted(maps.Keys(options)) {
			access := rights.Labels(map[string]string{label: options[label]})
			isNew := deployed != nil && deployed.Labels[label] != options[label]
			if access != "" && isNew {
				list = append(list, warning.Once(warning.HostAccessGained, s.Name+" "+label+" "+access,
					"service %s gets access to the host that it did not have before: %s (%s)", s.Name, access, label))
			}
		}
	}
	return list
}
