package swarmcheck

import (
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
)

// splits finds the local volumes and directories that several services share by name, while they run on different nodes
// and so use different copies. The hint has the commands that pin all the services to the split's home.
func splits(f problems.Facts, state *store.Snapshot) (all []problems.Problem) {
	if f.Stale {
		return nil
	}
	for _, s := range homes.NewSharing(state).Splits() {
		home := slices.IndexFunc(f.Nodes, func(n swarm.Node) bool { return n.ID == s.Home })
		if home < 0 {
			continue
		}
		var places, pins []string
		for _, n := range f.Nodes {
			if here := s.Services[n.ID]; len(here) > 0 {
				places = append(places, strings.Join(here, ", ")+" on "+problems.NodeName(n))
			}
		}
		for i := range f.Services {
			if svc := &f.Services[i]; runsElsewhere(s, svc.Spec.Name) {
				pins = append(pins, pin(f, svc, f.Nodes[home]))
			}
		}
		slices.Sort(places)
		slices.Sort(pins)
		noun, _, _ := strings.Cut(labelspec.DescribeData(s.Data), " ") // "volume" or "directory"
		all = append(all, problems.New(problems.DataSplit, s.Data, noun, strings.Join(places, "; ")).WithHint(strings.Join(pins, " && ")).WithDetails(
			fmt.Sprintf("the command below moves the services to %s; all copies stay as they are, and none is merged", problems.NodeName(f.Nodes[home])),
			fmt.Sprintf("if the nodes have the same files there, or each node should have its own copy, give the services the label %s=%s", labelspec.Anywhere, s.Data),
		))
	}
	return all
}

// runsElsewhere reports whether a service of a split runs on another node than the split's home.
func runsElsewhere(s homes.Split, service string) bool {
	for node, services := range s.Services {
		if node != s.Home && slices.Contains(services, service) {
			return true
		}
	}
	return false
}
