package volumes

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// maxReasons bounds the nodes that a refusal lists.
const maxReasons = 10

// noTaker returns the error for a volume that no node can become the home of. The error lists the reason for each node
// that is up. After a disaster, the usual one is a placement constraint on a label that only the lost node had.
func noTaker(s *store.Snapshot, usage *Usage, v *object.Volume) error {
	var reasons []string
	for n := range s.Nodes.All() {
		if !Up(s, n.ID) {
			continue
		}
		why := usage.Unfit(v, n)
		if unmet := unmetConstraints(usage, v, n); len(unmet) > 0 {
			why += " (" + strings.Join(unmet, ", ") + ")"
		}
		if n.Spec.Availability != swarm.NodeAvailabilityActive {
			why = "its availability is " + string(n.Spec.Availability)
		}
		reasons = append(reasons, fmt.Sprintf("%s: %s", NodeName(s, n.ID), why))
	}
	if len(reasons) == 0 {
		return refuse("no node can take volume %s, because none is up; run 'docker node ls'", v.Name)
	}
	slices.Sort(reasons)
	return refuse("no node that is up and active can take volume %s: %s. Join a node that can, or change one with 'docker node update'",
		v.Name, strings.Join(reasons[:min(len(reasons), maxReasons)], "; "))
}

// unmetConstraints returns the constraints of a volume's services that a node does not meet.
func unmetConstraints(usage *Usage, v *object.Volume, n *object.Node) []string {
	unmet := map[string]bool{}
	for _, user := range usage.Users(v) {
		for _, text := range usage.placements[user.Service.ID].Unmet(n) {
			unmet[text] = true
		}
	}
	return slices.Sorted(maps.Keys(unmet))
}
