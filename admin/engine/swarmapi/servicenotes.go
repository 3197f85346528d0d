package swarmapi

import (
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/httproute"
	"skep/store/labelspec"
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
	// IPv6 is set if the published ports answer on IPv6.
	IPv6 string `json:",omitempty"`
	// Unpublished names the published ports that do not work.
	Unpublished string `json:",omitempty"`
	// Addresses names the addresses that published ports are limited to.
	Addresses string `json:",omitempty"`
	// Dormant names the labels that have no effect.
	Dormant string `json:",omitempty"`
}

// publishedAs returns nil if there is nothing to note.
func publishedAs(s *store.Snapshot, o *object.Service) *serviceNotes {
	var notes serviceNotes
	notes.SourceAddress, notes.Unpublished = object.PublishedAs(o.Spec.Labels, o.Endpoint.Ports)
	rev := s.Revision(o.ID, o.SpecVersion)
	notes.Dormant = DormantLabels(o, rev)
	bound := httproute.Bindings(s, o)
	if len(bound) > 0 {
		notes.Addresses = fmt.Sprintf("these ports answer at no other address: %v", bound)
	}
	onSomeNodes := httproute.RelayedWithoutIPv4(s, o) && hasNodeWithoutIPv4(s)
	if httproute.Relayed(s, o) || onSomeNodes || slices.ContainsFunc(bound, func(b labelspec.Binding) bool { return b.Address.Is6() }) {
		notes.IPv6 = "relayed: for clients on IPv6 the service sees an address in 169.254.64.0/22"
	}
	if notes == (serviceNotes{}) {
		return nil
	}
	return &notes
}

func hasNodeWithoutIPv4(s *store.Snapshot) bool {
	for n := range s.Nodes.All() {
		if n.WithoutIPv4() {
			return true
		}
	}
	return false
}
