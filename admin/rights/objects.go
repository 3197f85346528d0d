package rights

import "github.com/moby/moby/api/types/network"

// Objects provides what a request can name. A function is called only if the request names an
// object of its kind.
type Objects struct {
	// Networks returns the node's own networks.
	Networks func() ([]network.Inspect, error)
	// Volumes returns the volumes that have mount options.
	Volumes func() ([]VolumeName, error)
}
