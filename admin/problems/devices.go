package problems

import (
	"maps"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/devicespec"
	"skep/store/object"
)

func brokenCDI(f Facts) (all []Problem) {
	for _, path := range slices.Sorted(maps.Keys(f.Machine.BrokenCDI)) {
		all = append(all, New(CDIFileBroken, path, f.Machine.BrokenCDI[path]).
			WithHint("ls -l "+quoted(path)+"  # on this node; remove the file, or write it again with the vendor's tool, such as nvidia-ctk cdi generate"))
	}
	return all
}

// missingDevices names the CDI devices of a service that no ready and active node has.
func missingDevices(s swarm.Service, nodes []swarm.Node) (details []string) {
	const lacks, where = "no available node has ", " in its CDI files"
	shared, kinds := object.SharedDevices(&s.Spec.TaskTemplate), object.ReservedDeviceKinds(&s.Spec.TaskTemplate)
	if len(shared)+len(kinds) == 0 {
		return nil
	}
	// The node with the most devices comes closest, so the detail names what that one lacks.
	var closest devicespec.Inventory
	hasShared := false
	for _, n := range nodes {
		if n.Status.State != swarm.NodeStateReady || n.Spec.Availability != swarm.NodeAvailabilityActive {
			continue
		}
		inventory := devicespec.Of(&n.Description)
		kinds = slices.DeleteFunc(kinds, func(kind string) bool { return len(inventory.OfKind(kind)) > 0 })
		if _, missing := inventory.Resolve(shared); missing == "" {
			hasShared = true
		}
		if len(inventory.Units) > len(closest.Units) {
			closest = inventory
		}
	}
	if _, missing := closest.Resolve(shared); !hasShared && missing != "" {
		details = append(details, lacks+missing+where)
	}
	for _, kind := range slices.Compact(kinds) {
		details = append(details, lacks+"a device of the kind "+kind+where)
	}
	return details
}
