package nodecheck

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"skep/admin/api"
	"skep/admin/problems"
)

// DataPort reports that something else has the UDP port of overlay networks, unless port is 0.
func DataPort(port uint16) []problems.Problem {
	if port == 0 {
		return nil
	}
	return []problems.Problem{problems.New(problems.DataPortTaken, "", port).
		WithHint(fmt.Sprintf("ss -lnup sport = :%d  # shows what uses the port; stop that program, or create the swarm again with another port: skep swarm init --data-path-port %d", port, port+1))}
}

// CollidingBridges finds the bridge networks that were made before a route that they overlap.
func CollidingBridges(bridges map[string][]netip.Prefix, routed []netip.Prefix) (all []problems.Problem) {
	for _, name := range slices.Sorted(maps.Keys(bridges)) {
		subnet, route, found := problems.Collision(bridges[name], routed)
		if !found {
			continue
		}
		p := problems.New(problems.SubnetCollides, name, subnet, route, "this machine")
		if name == "bridge" {
			p.Hint = "skep node-file edit  # set containers.subnet to a free subnet, and reboot"
		} else {
			p.Hint = "skep network inspect " + api.ShellWord(name) + "  # then remove it and create it again, without a subnet or with a free one"
		}
		all = append(all, p)
	}
	return all
}

// OnlyIPv6 reports the bridge networks whose containers have only IPv4, on a machine that has only IPv6.
func OnlyIPv6(networks []string) (all []problems.Problem) {
	for _, name := range networks {
		all = append(all, problems.New(problems.OnlyIPv6, "", name).WithPart(name).
			WithDetails("put them on a network that is created with --ipv6, or with enable_ipv6: true in a Compose file").
			WithHint("skep network inspect "+api.ShellWord(name)+"  # shows its containers"))
	}
	return all
}

// Unreached reports the nodes that are up while their tasks do not answer this one, given their addresses by network.
// Networks on which the same nodes are silent make one problem.
func Unreached(silent map[string][]netip.Addr) (all []problems.Problem) {
	networks := map[string][]string{} // by the list of silent nodes
	for _, network := range slices.Sorted(maps.Keys(silent)) {
		var nodes []string
		for _, addr := range silent[network] {
			nodes = append(nodes, addr.String())
		}
		list := strings.Join(nodes, ", ")
		networks[list] = append(networks[list], network)
	}
	for _, nodes := range slices.Sorted(maps.Keys(networks)) {
		all = append(all, problems.New(problems.TasksUnreached, "", nodes, strings.Join(networks[nodes], ", ")).WithPart(nodes).
			WithHint("skep network check "+api.ShellWord(networks[nodes][0])+
				"  # check that firewalls allow the data port, UDP 4789 by default, and ESP for encrypted networks"))
	}
	return all
}
