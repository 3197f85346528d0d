package problems

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/devicespec"
	"skep/store/object"
)

// Containers get GPUs and other devices through the Container Device Interface (CDI): files on each node, written by
// the vendor's tool, describe the node's devices. This file explains
// why a service that asks for devices finds no node.

// missingDevices returns a sentence for each device that a service asks for and that no ready, active node has. A
// service can ask for shared devices, all of which one node must have, and can reserve devices of a kind.
func missingDevices(s swarm.Service, nodes []swarm.Node) (details []string) {
	const lacks, where = "no available node has ", " in its CDI files"
	shared := object.SharedDevices(&s.Spec.TaskTemplate)
	kinds := object.ReservedDeviceKinds(&s.Spec.TaskTemplate) // the loop removes those that some node has
	if len(shared)+len(kinds) == 0 {
		return nil
	}
	// The node with the most devices comes closest, so the detail names what that one lacks.
	var closest devicespec.Inventory
	someNodeHasShared := false
	for _, n := range nodes {
		if n.Status.State != swarm.NodeStateReady || n.Spec.Availability != swarm.NodeAvailabilityActive {
			continue
		}
		inventory := devicespec.Of(&n.Description)
		kinds = slices.DeleteFunc(kinds, func(kind string) bool { return len(inventory.OfKind(kind)) > 0 })
		if _, missing := inventory.Resolve(shared); missing == "" {
			someNodeHasShared = true
		}
		if len(inventory.Units) > len(closest.Units) {
			closest = inventory
		}
	}
	if _, missing := closest.Resolve(shared); !someNodeHasShared && missing != "" {
		details = append(details, lacks+missing+where)
	}
	for _, kind := range slices.Compact(kinds) {
		details = append(details, lacks+"a device of the kind "+kind+where)
	}
	return details
}
