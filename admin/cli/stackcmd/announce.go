package stackcmd

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/rights"
	"skep/store/labelspec"
	"skep/store/object"
)

// consequences returns the rights that a deployment adds to the services that run. The file may be one
// that an earlier version deployed without them.
func (p *prepared) consequences(running map[string]swarm.ServiceSpec) (list []string) {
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

// announceLevel says if a deployment has raised the swarm's format level, which cannot be taken back.
func (d *deployer) announceLevel(ctx context.Context, before target) {
	if before.levels.Level == before.levels.Highest {
		return
	}
	if after, err := askServer(ctx, d.docker); err == nil && after.levels.Level > before.levels.Level {
		fmt.Fprintf(d.docker.Err(), "This has raised the swarm's format level from %d to %d: you cannot downgrade to a version without that level.\n",
			before.levels.Level, after.levels.Level)
	}
}

// mayRaiseLevel returns the warning for a deployment that can raise the swarm's format level, or "".
func (p *prepared) mayRaiseLevel() string {
	needed := object.Format(0)
	hasDriver := slices.ContainsFunc(slices.Collect(maps.Values(p.Config.Volumes)), func(v types.VolumeConfig) bool { return v.Driver == object.VolumeDriver })
	hasDevices := slices.ContainsFunc(p.Config.Services, func(s types.ServiceConfig) bool { return len(labelspec.DeviceRequests(s.Labels)) > 0 })
	switch {
	case hasDevices:
		needed = object.DevicesFormat
	case p.isNew && !p.server.hasNodeBelow(api.ReleaseLevel):
		needed = api.ReleaseLevel
	case hasDriver || p.folders.CreatesVolumes():
		needed = api.ComposeLevel
	case p.NeedsLabels && !p.server.ignoresLabels():
		needed = labelsLevel
	}
	if needed = min(needed, p.server.levels.Highest); needed <= p.server.levels.Level {
		return ""
	}
	return fmt.Sprintf("deploying this may raise the swarm's format level from %d to %d, after which you cannot downgrade to a version without that level",
		p.server.levels.Level, needed)
}
