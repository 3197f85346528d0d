package volumehost

import (
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/exec/volumes"
	"skep/store/errkind"
)

// CheckDeparture returns an error if a node that leaves its swarm would take the live data of volumes with it. Their
// copies and backups lack the last writes. It asks no manager, so it also holds while the node is cut off.
func CheckDeparture(held []volumes.Held, node string) error {
	var names []string
	for _, h := range held {
		if h.Role == volumes.Home {
			names = append(names, h.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return errkind.Errorf(errdefs.ErrFailedPrecondition,
		"this node has the latest data of these volumes: %s. On a manager, run 'skep node update --availability drain %s', and wait until "+
			"'skep volume ls' shows them on other nodes. Use --force to leave without that: standby copies get the last writes if a manager can be reached, and the data also stays on this machine",
		strings.Join(names, ", "), node)
}
