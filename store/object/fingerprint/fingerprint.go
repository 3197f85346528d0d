// Package fingerprint identifies what the tasks of a service run, so that a node and a manager can tell whether a
// report is about the service's current spec. Unlike the spec's version, a fingerprint survives scaling.
package fingerprint

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// Of returns the fingerprint of a service's task spec.
func Of(serviceID string, spec swarm.TaskSpec) string {
	spec = object.WithDefaults(swarm.ServiceSpec{TaskTemplate: spec}).TaskTemplate
	spec.Placement = nil // a task may outlast a change of it
	spec.LogDriver = nil // a node gets the swarm's default here

	text, _ := json.Marshal(spec) // it came as JSON, in which empty and missing fields are equal
	sum := sha256.Sum256(append(text, serviceID...))
	return hex.EncodeToString(sum[:8])
}
