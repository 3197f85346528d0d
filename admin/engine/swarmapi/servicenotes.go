package swarmapi

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// inspectedService adds information for which the API has no field.
type inspectedService struct {
	swarm.Service
	Skep *serviceNotes `json:",omitempty"`
}

// serviceNotes explain behaviour that users may not expect.
type serviceNotes struct {
	// SourceAddress is why the service does not see its clients' addresses.
	SourceAddress string `json:",omitempty"`
	// Unpublished names the published ports that do not work.
	Unpublished string `json:",omitempty"`
}

// publishedAs returns nil if there is nothing to note.
func publishedAs(o *object.Service) *serviceNotes {
	source, unserved := object.PublishedAs(o.Spec.Labels, o.Endpoint.Ports)
	if source == "" && unserved == "" {
		return nil
	}
	return &serviceNotes{source, unserved}
}
