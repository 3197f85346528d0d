package object

import "github.com/moby/moby/api/types/mount"

// MountKind is what a mount of a Compose file becomes in the swarm.
type MountKind string

// The kinds of mounts. Users write the first three after "as" under x-skep.
const (
	// MountFiles are read-only files that travel with the service.
	MountFiles MountKind = "files"
	// MountVolume is a swarm volume, or a path in one.
	MountVolume MountKind = "volume"
	// MountBind is a path of some nodes.
	MountBind MountKind = "bind"
	// MountLocal is a local volume of each node.
	MountLocal MountKind = "local"
)

// MountDecision records what one mount of a service has become.
type MountDecision struct {
	// Service is the service's full name, and Target the path in its container.
	Service, Target string
	// Source is what the file mounts: a path such as ./data, or the name of a volume.
	Source string
	As     MountKind
	// Data is where the data is: the name of a volume, or a path on the nodes with the IDs in Nodes.
	Data  string   `json:",omitempty"`
	Nodes []string `json:",omitempty"`
	// Asked is set for files that the Compose file has made read-only, and Empty if there were none.
	Asked, Empty bool `json:",omitzero"`
	// Ignored are the paths among the files that git ignores, and that a fresh clone would lack.
	Ignored []string `json:",omitempty"`
	// Waits is not used. Stored decisions may have it.
	Waits bool `json:",omitzero"`
}

// NodesOfBind returns the IDs of the nodes that a stack lists for a bind mount's path. It is empty for another mount,
// and for a path that the stack has not stored.
func NodesOfBind(decided []MountDecision, m mount.Mount) (nodes []string) {
	for _, d := range decided {
		if m.Type == mount.TypeBind && d.As == MountBind && d.Data == m.Source {
			nodes = append(nodes, d.Nodes...)
		}
	}
	return nodes
}
