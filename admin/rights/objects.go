package rights

import "github.com/moby/moby/api/types/network"

// Objects provides what a request can name. A function is called only if the request names an
// object of its kind.
type Objects struct {
	// Networks returns the node's own networks.
	Networks func() ([]network.Inspect, error)
	// Volumes returns the volumes that have mount options.
	Volumes func() ([]VolumeName, error)
	// Target returns the name of the secret with an ID if it is a backup target, or else "". It may be nil.
	Target func(id string) string
	// DNS reports whether the secret with an ID has the credentials of a DNS provider. It may be nil.
	DNS func(id string) bool
}
