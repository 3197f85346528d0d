package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// A local volume or a bind-mounted directory exists separately on each node. The checks in this file find two cases
// in which a service silently gets other data than its user expects: services that share such data run on different
// nodes, or the swarm was restored from a backup, which has no local volumes.

// Split is a local volume or a directory that several services share by name, while they run on different nodes and
// so use different copies. The fields match those of the type in package store/homes.
type Split struct {
	// Data is the name of the volume, or the path of the directory.
	Data string
	// Services has the names of the services on each node, by node ID.
	Services map[string][]string
	// Home is the ID of the node whose copy is most likely the wanted one.
	Home string
}

// splits returns a problem for each [Split]. Its hint has the commands that pin all the services to the split's home.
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
		noun, _, _ := strings.Cut(labelspec.DescribeData(s.Data), " ") // "volume" or "directory"
		all = append(all, New(DataSplit, s.Data, noun, strings.Join(places, "; ")).WithHint(strings.Join(pins, " && ")).WithDetails(
			fmt.Sprintf("the command below moves the services to %s; all copies stay as they are, and none is merged", name(f.Nodes[home])),
			fmt.Sprintf("if the nodes have the same files there, or each node should have its own copy, give the services the label %s=%s", labelspec.Anywhere, s.Data),
		))
	}
	return all
}

// runsElsewhere reports whether a service of a split runs on another node than the split's home.
func runsElsewhere(s Split, service string) bool {
	for node, services := range s.Services {
		if node != s.Home && slices.Contains(services, service) {
			return true
		}
	}
	return false
}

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
			all = append(all, New(VolumeMissing, volume, service, name(n)).OnNode(name(n)).
				WithDetails(
					"a backup of the swarm does not include local volumes; if you have the files, scale the service to 0 and copy them into the volume",
					"the command below clears this warning",
				).
				WithHint(fmt.Sprintf("skep node update --label-rm %s %s", quoted(label), nodeArgument(f, n))))
		}
	}
	return all
}
