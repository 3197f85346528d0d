package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// missingVolumes reports the local volumes that a restore of the swarm has not brought back. The restore records each
// in a label of the node, whose value is the service's name. The problem lasts until the label or the service is
// removed.
func missingVolumes(f Facts) (all []Problem) {
	for _, n := range f.Nodes {
		for _, label := range slices.Sorted(maps.Keys(n.Spec.Labels)) {
			volume, ok := strings.CutPrefix(label, labelspec.MissingPrefix)
			service := n.Spec.Labels[label]
			if !ok || !slices.ContainsFunc(f.Services, func(s swarm.Service) bool { return s.Spec.Name == service }) {
				continue
			}
			all = append(all, New(VolumeMissing, volume, service, NodeName(n)).OnNode(NodeName(n)).
				WithDetails(
					"a backup of the swarm does not include local volumes; if you have the files, scale the service to 0 and copy them into the volume",
					"the command below clears this warning",
				).
				WithHint(fmt.Sprintf("skep node update --label-rm %s %s", quoted(label), NodeArgument(f, n))))
		}
	}
	return all
}
