package swarmapi

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/sites"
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
	// IPv6 is set if the published ports answer on IPv6.
	IPv6 string `json:",omitempty"`
	// Unpublished names the published ports that do not work.
	Unpublished string `json:",omitempty"`
}

// publishedAs returns nil if there is nothing to note.
func publishedAs(s *store.Snapshot, o *object.Service) *serviceNotes {
	var notes serviceNotes
	notes.SourceAddress, notes.Unpublished = object.PublishedAs(o.Spec.Labels, o.Endpoint.Ports)
	if sites.Relayed(s, o) {
		notes.IPv6 = "relayed: for clients on IPv6 the service sees an address in 169.254.64.0/22"
	}
	if notes == (serviceNotes{}) {
		return nil
	}
	return &notes
}
