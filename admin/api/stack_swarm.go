package api

import (
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	"skep/store/object"
)

// A Compose file can be read in two ways: by the rules of "docker stack deploy", or by the Compose specification, as
// "docker compose" does. How it is translated therefore depends on more than its text: on how the stack was deployed
// before, on the versions of the nodes, and on the existing volumes. StackSwarm gives those facts to package compose.

// ImageVolumesPath is the route for the paths that the image in the parameter image declares.
const ImageVolumesPath = "/skep/image-volumes"

// StackSwarm is what decides, beside its file, what the services of a stack become.
type StackSwarm struct {
	// Services has the specs of those that exist, by their full names.
	Services map[string]swarm.ServiceSpec
	// Decided is what earlier deploys have settled.
	Decided object.Decisions
	// LastFile returns the text of the file that the stack keeps, or "". It may be nil.
	LastFile func() string
	// Nodes and Volumes are all those of the swarm, and Holders finds the nodes that have local volumes of some names.
	// Only package mounts needs them.
	Nodes   []swarm.Node
	Volumes []volume.Volume
	Holders func(names []string) VolumeHolders
	// HasVolume reports whether the swarm has a volume of a name, and whether a node has a local one.
	HasVolume func(name string) (ofSwarm, local bool)
	// ImageVolumes returns the paths that an image declares with VOLUME. It is called concurrently.
	ImageVolumes func(image string) ([]string, error)
}
