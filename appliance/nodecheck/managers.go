package nodecheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store/object"
)

// LostManagers reports the managers whose election would cut this node off. lost has the addresses of those that the
// leader reaches and this node does not, by name.
func LostManagers(lost map[string][]string) (all []problems.Problem) {
	for _, name := range slices.Sorted(maps.Keys(lost)) {
		all = append(all, problems.New(problems.ManagerUnreached, "", name).WithPart(name).WithDetails(
			"this node has tried "+strings.Join(lost[name], ", ")+": allow one of these in the firewall",
			"if "+name+" has another address, as behind a provider's NAT, run on this node: skep swarm readdress --manager ADDRESS"))
	}
	return all
}

// RelayedManagers reports the managers that could not carry this node's traffic if its relay were lost. It leaves
// out those of [LostManagers].
func RelayedManagers(relayed []object.TunnelPath, lost map[string][]string) (all []problems.Problem) {
	for _, p := range relayed {
		if _, isReported := lost[p.To]; !isReported {
			all = append(all, problems.New(problems.TunnelRelayed, "", p.To, p.Port).WithPart(p.To).
				WithDetails("allow that port in the firewall of "+p.To).WithHint("skep network check  # shows the path between each pair of nodes"))
		}
	}
	return all
}

// OtherSwarms reports the members at whose address a manager of another swarm responds, given that swarm's ID by node.
func OtherSwarms(f problems.Facts, swarms map[string]string) (all []problems.Problem) {
	for _, n := range f.Nodes {
		id := swarms[n.ID]
		if isBack := !f.Stale && n.Status.State == swarm.NodeStateReady; id == "" || isBack {
			continue
		}
		all = append(all, problems.New(problems.NodeOtherSwarm, problems.NodeName(n), id).OnNode(problems.NodeName(n)).WithDetails(
			"docker and curl use that swarm at "+n.Status.Addr+" without a warning",
			"a reinstalled machine creates a swarm if its node file has swarm.init",
			"if that swarm is not needed, run 'skep --context NAME -H HOST swarm leave --force' with that machine as HOST, and add the machine again with 'skep node add'").
			WithHint(fmt.Sprintf("on %s: skep service ls  # shows what was deployed to the other swarm", problems.NodeName(n))))
	}
	return all
}
