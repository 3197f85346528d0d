package api

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

// DecisionsLevel is the format level of a swarm that stores the decisions of stacks. A server that supports it replies
// to GET /skep/stacks/{name}/decisions at any level.
const DecisionsLevel = 6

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
