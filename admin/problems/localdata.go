package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// Split is a local volume or a directory of which services use different copies. Its fields are
// those of the type in package store/homes.
type Split struct {
	Data     string
	Services map[string][]string
	Home     string
}

// splits finds the services that share local data and run on different nodes.
func splits(f Facts) (all []Problem) {
	if f.Stale {
		return nil
	}
	for _, s := range f.Splits {
		home := slices.IndexFunc(f.Nodes, func(n swarm.Node) bool { return n.ID == s.Home })
		if home < 0 {
			continue
		}
		var places, pins []string
		for _, n := range f.Nodes {
			if here := s.Services[n.ID]; len(here) > 0 {
				places = append(places, strings.Join(here, ", ")+" on "+name(n))
			}
		}
		for i := range f.Services {
			if svc := &f.Services[i]; runsElsewhere(s, svc.Spec.Name) {
				pins = append(pins, pin(f, svc, f.Nodes[home]))
			}
		}
		slices.Sort(places)
		slices.Sort(pins)
		what, _, _ := strings.Cut(labelspec.DescribeData(s.Data), " ")
		all = append(all, New(DataSplit, s.Data, what, strings.Join(places, "; ")).WithHint(strings.Join(pins, " && ")).WithDetails(
			fmt.Sprintf("the command below brings them together on %s; all copies stay as they are, and none is merged", name(f.Nodes[home])),
			fmt.Sprintf("if the nodes have the same files there, or each is to have its own, give the services the label %s=%s", labelspec.Anywhere, s.Data),
		))
	}
	return all
}

func runsElsewhere(s Split, service string) bool {
	for node, services := range s.Services {
		if node != s.Home && slices.Contains(services, service) {
			return true
		}
	}
	return false
}

// missingVolumes finds the local volumes that a restore of the swarm has not brought back.
func missingVolumes(f Facts) (all []Problem) {
	for _, n := range f.Nodes {
		for _, label := range slices.Sorted(maps.Keys(n.Spec.Labels)) {
			volume, ok := strings.CutPrefix(label, labelspec.MissingPrefix)
			service := n.Spec.Labels[label]
			if !ok || !slices.ContainsFunc(f.Services, func(s swarm.Service) bool { return s.Spec.Name == service }) {
				continue
			}
			all = append(all, New(VolumeMissing, volume, service, name(n)).OnNode(name(n)).
				WithDetails(
					"a backup of the swarm has no local volumes; if you have the files, scale the service to 0 and copy them into the volume",
					"the command below ends this notice",
				).
				WithHint(fmt.Sprintf("skep node update --label-rm %s %s", quoted(label), nodeArgument(f, n))))
		}
	}
	return all
}
