package folders

import (
	"slices"

	"github.com/docker/cli/cli/compose/types"
)

// Pending reports whether some tasks may be unable to start until [Plan.Fill] has run: because their volume is new,
// or because changed constraints may make Fill move it to another node. Fill runs only after all services are
// deployed, so the release must then send them all without waiting for any of them to run.
func (p *Plan) Pending() bool {
	constraintsChanged := slices.ContainsFunc(p.Config.Services, func(s types.ServiceConfig) bool {
		_, deployed := p.swarm.services[p.Name+"_"+s.Name]
		return deployed && !slices.Equal(s.Deploy.Placement.Constraints, p.swarm.constraints(p.Name, s.Name))
	})
	return len(p.Awaited()) > 0 || constraintsChanged
}

// Awaited returns the names of the volumes whose tasks wait for [Plan.Fill].
func (p *Plan) Awaited() (names []string) {
	for _, v := range p.volumes {
		if !v.filled && !v.local {
			names = append(names, v.name)
		}
	}
	for _, v := range p.named {
		if v.unfinished {
			names = append(names, v.name)
		}
	}
	return names
}
