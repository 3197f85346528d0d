package stack

import "github.com/moby/moby/api/types/swarm"

// ComposeLevel is the format level of a server that runs services as Compose does.
const ComposeLevel = 4

// ImageVolumesPath is the route for the paths that the image in the parameter image declares.
const ImageVolumesPath = "/skep/image-volumes"

// Swarm is what decides, beside its file, what the services of a stack become.
type Swarm struct {
	// Services has the specs of those that exist, by their full names.
	Services map[string]swarm.ServiceSpec
	// UpToDate is set if all nodes have [ComposeLevel].
	UpToDate bool
	// ImageVolumes returns the paths that an image declares with VOLUME. It is called concurrently.
	ImageVolumes func(image string) ([]string, error)
}
