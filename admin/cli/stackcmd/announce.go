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

// A deployment can have two effects that the user may not expect from the file. It can give a running service access
// to the host. And it can raise the swarm's format level, the version of the swarm's stored state, after which older
// versions of Skep cannot be used. This file has the warnings for both.

// hostAccessWarnings returns a warning for each label that gives a deployed service access to the host that it did not
// have before. The file need not have changed: an older version of Skep may have deployed it without those labels.
func (p *prepared) hostAccessWarnings(running map[string]swarm.ServiceSpec) (list []string) {
	for _, s := range p.Config.Services {
		deployed := running[p.Name+"_"+s.Name].TaskTemplate.ContainerSpec
		options := labelspec.Options(s.Labels)
		for _, label := range slices.Sorted(maps.Keys(options)) {
			access := rights.Labels(map[string]string{label: options[label]})
			isNew := deployed != nil && deployed.Labels[label] != options[label]
			if access != "" && isNew {
				list = append(list, fmt.Sprintf("service %s gets access to the host that it did not have before: %s (%s)", s.Name, access, label))
			}
		}
	}
	return list
}

// announceLevel tells the user if a deployment has raised the swarm's format level, which cannot be undone. before
// is the server as it was before the deployment.
func (d *deployer) announceLevel(ctx context.Context, before target) {
	couldDowngrade := before.levels.Level != before.levels.Highest && !before.levels.NeverOlder
	if d.isAnnounced || !couldDowngrade {
		return
	}
	if after, err := askServer(ctx, d.docker); err == nil && after.levels.Level > before.levels.Level {
		d.isAnnounced = true
		fmt.Fprintf(d.docker.Err(), "This has raised the swarm's format level from %d to %d: you cannot downgrade to a version without that level.\n",
			before.levels.Level, after.levels.Level)
	}
}

// mayRaiseLevel returns the warning for a deployment that can raise the swarm's format level, or "".
func (p *prepared) mayRaiseLevel() string {
	needed := object.Format(0)
	hasDriver := slices.ContainsFunc(slices.Collect(maps.Values(p.Config.Volumes)), func(v types.VolumeConfig) bool { return v.Driver == object.VolumeDriver })
	hasDevices := slices.ContainsFunc(p.Config.Services, func(s types.ServiceConfig) bool { return len(labelspec.DeviceRequests(s.Labels)) > 0 })
	switch { // from the highest level to the lowest
	case p.isNew && !p.server.hasNodeBelow(api.DecisionsLevel):
		needed = api.DecisionsLevel
	case hasDevices:
		needed = object.BaseFormat
	case p.isNew && !p.server.hasNodeBelow(api.ReleaseLevel):
		needed = api.ReleaseLevel
	case hasDriver || p.folders.CreatesVolumes():
		needed = api.ComposeLevel
	case p.NeedsLabels && !p.server.ignoresLabels():
		needed = labelsLevel
	}
	needed = min(needed, p.server.levels.Highest)
	if needed <= p.server.levels.Level || p.server.levels.NeverOlder {
		return ""
	}
	return fmt.Sprintf("deploying this may raise the swarm's format level from %d to %d, after which you cannot downgrade to a version without that level",
		p.server.levels.Level, needed)
}
