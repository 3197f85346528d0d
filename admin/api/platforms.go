package api

import (
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
)

// SetPlatforms restricts a service to the platforms for which its image has a variant. found is the registry's
// description of the image. If that does not name the platforms, the spec is left unchanged.
func SetPlatforms(spec *swarm.ServiceSpec, found registry.DistributionInspect) {
	var platforms []swarm.Platform
	for _, p := range found.Platforms {
		switch {
		case p.Architecture == "" || p.OS == "":
			return // unknown: it may run anywhere
		case p.Architecture != "unknown": // "unknown" is an attestation, not an image
			platforms = append(platforms, swarm.Platform{Architecture: p.Architecture, OS: p.OS})
		}
	}
	if len(platforms) == 0 {
		return
	}
	p := spec.TaskTemplate.Placement
	if p == nil {
		p = &swarm.Placement{}
		spec.TaskTemplate.Placement = p
	}
	p.Platforms = platforms
}
