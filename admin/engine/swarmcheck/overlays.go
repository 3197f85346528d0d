package swarmcheck

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// CollidingOverlays finds the overlay networks that hide addresses which a node routes. routedBy returns the subnets that
// a node has routes to. Replacing a network stops its services, so the steps are details, and the hint only looks.
func CollidingOverlays(s *store.Snapshot, routedBy func(node string) []netip.Prefix) (all []problems.Problem) {
	routed := map[netip.Prefix][]string{}
	for n := range s.Nodes.All() {
		for _, p := range routedBy(n.ID) {
			routed[p] = append(routed[p], problems.NodeName(n.Node))
		}
	}
	routes := slices.SortedFunc(maps.Keys(routed), netip.Prefix.Compare)
	for _, o := range overlays(s) {
		var subnets []netip.Prefix
		for _, c := range o.IPAMOptions.Configs {
			subnets = append(subnets, c.Subnet)
		}
		if subnet, route, found := problems.Collision(subnets, routes); found {
			all = append(all, problems.New(problems.SubnetCollides, o.Spec.Name, subnet, route, problems.FirstNames(slices.Sorted(slices.Values(routed[route])))).
				WithDetails(recipe(o), "a new network gets a free subnet unless you specify one; if no machine that you need is in "+subnet.String()+", acknowledge this warning with 'skep status ack'").
				WithHint("skep network inspect --verbose "+api.ShellWord(o.Spec.Name)+"  # shows its options and its services"))
		}
	}
	return all
}

// fillingOverlays finds the networks with less than a tenth of their addresses left. A network cannot be enlarged
// without stopping its services, so that has to be planned. A small one was cut to size on purpose.
func fillingOverlays(s *store.Snapshot) (all []problems.Problem) {
	const small = 100
	inUse := s.AddressesInUse()
	for _, o := range overlays(s) {
		size := capacity(o)
		if used := min(inUse[o.ID], size); size > small && size-used < size/10 {
			all = append(all, problems.New(problems.SubnetFilling, o.Spec.Name, used, size).
				WithDetails(recipe(o), "specify a larger subnet for the new network, such as a /20").
				WithHint("skep network inspect --verbose "+api.ShellWord(o.Spec.Name)+"  # shows its services"))
		}
	}
	return all
}

func recipe(o *object.Network) string {
	switch stack := o.Spec.Labels[labelspec.Stack]; {
	case o.Spec.Ingress:
		return fmt.Sprintf("to replace the network, remove the stacks that have published ports or routes, and deploy them again after running: "+
			"skep network rm %[1]s && skep network create --driver overlay --ingress %[1]s", api.ShellWord(o.Spec.Name))
	case stack != "":
		return "to replace the network, remove its stack (the volumes are kept) and then deploy it again: skep stack rm " + api.ShellWord(stack)
	}
	return fmt.Sprintf("to replace the network, detach its services, and attach them again after running: skep network rm %[1]s && skep network create --driver overlay %[1]s", api.ShellWord(o.Spec.Name))
}

// overlays returns the networks that have their subnets.
func overlays(s *store.Snapshot) []*object.Network {
	return slices.DeleteFunc(slices.Collect(s.Networks.All()), func(n *object.Network) bool { return n.PendingDelete || n.IPAMOptions == nil })
}

// capacity returns how many IPv4 addresses a network can give out.
func capacity(n *object.Network) (addresses int) {
	const reserved = 3 // the first address, the last one and the gateway
	for _, c := range n.IPAMOptions.Configs {
		if pool := cmp.Or(c.Range, c.Subnet); pool.Addr().Is4() {
			addresses += 1<<(32-pool.Bits()) - reserved
		}
	}
	return addresses
}
