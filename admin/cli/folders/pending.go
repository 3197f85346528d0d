package folders

import (
	"slices"

	"github.com/docker/cli/cli/compose/types"
)

// Pending reports whether tasks may wait for [Plan.Fill]. The swarm must then get all services without
// waiting for any of them to run.
func (p *Plan) Pending() bool {
	isUnfilled := slices.ContainsFunc(p.volumes, func(v *volume) bool { return !v.filled && !v.local })
	isUnfinished := slices.ContainsFunc(p.named, func(v *named) bool { return v.unfinished })
	mayMove := slices.ContainsFunc(p.Config.Services, func(s types.ServiceConfig) bool {
		_, runs := p.swarm.services[p.Name+"_"+s.Name]
		return runs && !slices.Equal(s.Deploy.Placement.Constraints, p.swarm.constraints(p.Name, s.Name))
	})
	return isUnfilled || isUnfinished || mayMove
}
