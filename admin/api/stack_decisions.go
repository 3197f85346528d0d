package api

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

// DecisionsOf reads the decisions of a stack that has stored none from its services, which are given by their full names.
func DecisionsOf(running map[string]swarm.ServiceSpec) (d object.Decisions) {
	if len(running) > 0 {
		d.ReadAs = object.SwarmStackFile
	}
	for _, spec := range running {
		if spec.Labels[labelspec.Compose] != "" {
			d.ReadAs = object.ComposeProject
		}
	}
	return d
}
