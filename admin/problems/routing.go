package problems

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// Routing describes the routes of this machine.
type Routing struct {
	// Routed are the subnets that it reaches by its cards, and Bridges those of its bridge networks, by name.
	Routed  []netip.Prefix
	Bridges map[string][]netip.Prefix
	// Offline are the bridge networks whose containers have only IPv4, if the machine has only IPv6.
	Offline []string
}

// Overlay is a network of the swarm.
type Overlay struct {
	ID, Name, Stack string
	Ingress         bool
	Subnets         []netip.Prefix
	// Addresses is how many of IPv4 it can give out.
	Addresses int
}

// collision returns the first subnet that overlaps a route.
func collision(subnets, routes []netip.Prefix) (subnet, route netip.Prefix, found bool) {
	for _, s := range subnets {
		if i := slices.IndexFunc(routes, s.Overlaps); i >= 0 {
			return s, routes[i], true
		}
	}
	return subnet, route, false
}

// collidingOverlays finds the overlay networks that hide addresses which a node routes. Replacing a network stops its
// services, so the steps are details, and the hint only looks.
func collidingOverlays(f Facts) (all []Problem) {
	routes := slices.SortedFunc(maps.Keys(f.Routed), netip.Prefix.Compare)
	for _, o := range f.Overlays {
		if subnet, route, found := collision(o.Subnets, routes); found {
			all = append(all, New(SubnetCollides, o.Name, subnet, route, firstNames(slices.Sorted(slices.Values(f.Routed[route])))).
				WithDetails(o.recipe(), "a new network gets a free subnet unless you specify one; if no machine that you need is in "+subnet.String()+", acknowledge this warning with 'skep status ack'").
				WithHint("skep network inspect --verbose "+quoted(o.Name)+"  # shows its options and its services"))
		}
	}
	return all
}

// fillingOverlays finds the networks with less than a tenth of their addresses left. A network cannot be enlarged
// without stopping its services, so that has to be planned. A small one was cut to size on purpose.
func fillingOverlays(f Facts) (all []Problem) {
	const small = 100
	for _, o := range f.Overlays {
		if used := min(f.AddressesInUse[o.ID], o.Addresses); o.Addresses > small && o.Addresses-used < o.Addresses/10 {
			all = append(all, New(SubnetFilling, o.Name, used, o.Addresses).
				WithDetails(o.recipe(), "specify a larger subnet for the new network, such as a /20").
				WithHint("skep network inspect --verbose "+quoted(o.Name)+"  # shows its services"))
		}
	}
	return all
}

func (o Overlay) recipe() string {
	switch {
	case o.Ingress:
		return fmt.Sprintf("to replace the network, remove the stacks that have published ports or routes, and deploy them again after running: "+
			"skep network rm %[1]s && skep network create --driver overlay --ingress %[1]s", quoted(o.Name))
	case o.Stack != "":
		return "to replace the network, remove its stack (the volumes are kept) and then deploy it again: skep stack rm " + quoted(o.Stack)
	}
	return fmt.Sprintf("to replace the network, detach its services, and attach them again after running: skep network rm %[1]s && skep network create --driver overlay %[1]s", quoted(o.Name))
}

// collidingBridges finds the bridge networks that were made before a route that they overlap.
func collidingBridges(f Facts) (all []Problem) {
	r := f.Machine.Routing
	for _, name := range slices.Sorted(maps.Keys(r.Bridges)) {
		subnet, route, found := collision(r.Bridges[name], r.Routed)
		if !found {
			continue
		}
		p := New(SubnetCollides, name, subnet, route, "this machine")
		if name == "bridge" {
			p.Hint = "skep node-file edit  # set containers.subnet to a free subnet, and reboot"
		} else {
			p.Hint = "skep network inspect " + quoted(name) + "  # then remove it and create it again, without a subnet or with a free one"
		}
		all = append(all, p)
	}
	return all
}

func onlyIPv6(f Facts) (all []Problem) {
	for _, name := range f.Machine.Routing.Offline {
		all = append(all, New(OnlyIPv6, "", name).WithPart(name).
			WithDetails("put them on a network that is created with --ipv6, or with enable_ipv6: true in a Compose file").
			WithHint("skep network inspect "+quoted(name)+"  # shows its containers"))
	}
	return all
}

// lostManagers finds the managers whose election would cut this node off.
func lostManagers(f Facts) (all []Problem) {
	for _, name := range slices.Sorted(maps.Keys(f.Machine.LostManagers)) {
		all = append(all, New(ManagerUnreached, "", name).WithPart(name).WithDetails(
			"this node has tried "+strings.Join(f.Machine.LostManagers[name], ", ")+": allow one of these in the firewall",
			"if "+name+" has another address, as behind a provider's NAT, run on this node: skep swarm readdress --manager ADDRESS"))
	}
	return all
}
