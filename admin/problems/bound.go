package problems

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

// boundOnOlderNodes finds the nodes that publish no port with addresses, because their version would
// open it at all of them. Below the format level of addresses no service has any.
func boundOnOlderNodes(f Facts) (all []Problem) {
	var services []string
	for _, s := range f.Services {
		bindings, _ := labelspec.Bindings(s.Spec.Labels) // a wrong label gives none
		if slices.ContainsFunc(s.Endpoint.Ports, func(p swarm.PortConfig) bool { return object.InMesh(p) && labelspec.Addresses(bindings, p) != nil }) {
			services = append(services, "service "+s.Spec.Name)
		}
	}
	if len(services) == 0 || f.Level <= object.BaseFormat {
		return nil
	}
	for _, n := range f.Nodes {
		if n.Status.State == swarm.NodeStateReady && object.FormatOf(&n.Description) <= object.BaseFormat {
			all = append(all, New(NodeLacksPorts, name(n), labelspec.PublishAddress).
				OnNode(name(n)).
				WithDetails(services...).
				WithHint("skep node inspect --pretty "+nodeArgument(f, n)+"  # shows its version"))
		}
	}
	return all
}
