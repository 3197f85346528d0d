package pool

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/appliance/manager/scheduler"
	"skep/store/errkind"
	"skep/store/object"
)

// loadsOf returns the loads of all nodes by their IDs. A container counts from its creation
// until it has ended. Tasks are counted from the store.
func loadsOf(tasks map[string]scheduler.Load, hosts []host) map[string]scheduler.Load {
	used := map[string][]scheduler.Use{}
	for _, c := range selectContainers(hosts, func(c containerInfo) bool { return !c.ended() && c.Labels[taskLabel] == "" }) {
		used[c.node.ID] = append(used[c.node.ID], c.Use)
	}
	loads := maps.Clone(tasks)
	for id, containers := range used {
		loads[id] = loads[id].With(containers...)
	}
	return loads
}

// place chooses the node for a container. tasks has the loads of all hosts; random is any number.
func place(tasks map[string]scheduler.Load, hosts []host, s *spec, strategy string, random uint) (*object.Node, error) {
	loads, filters := loadsOf(tasks, hosts), slices.Concat(s.dependencies(hosts), s.filters)
	candidates, err := required(hosts, filters)
	if err != nil {
		return nil, err
	}
	var nodes []scheduler.Load
	byID := map[string]host{}
	for _, h := range candidates {
		nodes, byID[h.node.ID] = append(nodes, loads[h.node.ID]), h
	}
	if nodes, err = scheduler.Fit(nodes, useOf(s.HostConfig), s.platforms); err != nil {
		return nil, err
	}
	for _, f := range filters {
		if preferred := keep(nodes, func(l scheduler.Load) bool { return f.match(byID[l.Node().ID]) }); len(preferred) > 0 {
			nodes = preferred
		}
	}
	switch strategy {
	case "random":
		return nodes[random%uint(len(nodes))].Node(), nil
	case "binpack":
		return slices.MaxFunc(nodes, func(a, b scheduler.Load) int {
			return cmp.Or(cmp.Compare(share(a), share(b)), cmp.Compare(a.Count(), b.Count()))
		}).Node(), nil
	}
	return slices.MinFunc(nodes, func(a, b scheduler.Load) int {
		return cmp.Or(cmp.Compare(a.Count(), b.Count()), cmp.Compare(share(a), share(b)))
	}).Node(), nil
}

// required returns the healthy nodes that pass all filters that are not soft.
func required(hosts []host, filters []filter) ([]host, error) {
	var reasons []string
	health := filter{text: "the health filter", match: func(h host) bool { return h.err == nil }}
	for _, f := range append([]filter{health}, filters...) {
		if f.soft {
			continue
		}
		left := keep(hosts, f.match)
		if n := len(hosts) - len(left); n == 1 {
			reasons = append(reasons, f.text+" not satisfied on 1 node")
		} else if n > 1 {
			reasons = append(reasons, fmt.Sprintf("%s not satisfied on %d nodes", f.text, n))
		}
		hosts = left
	}
	if len(hosts) == 0 {
		return nil, errkind.Errorf(errdefs.ErrUnavailable, "no suitable node (%s)", strings.Join(reasons, "; "))
	}
	return hosts, nil
}

// share returns the sum of the reserved parts of a node's processors and memory.
func share(l scheduler.Load) float64 {
	cpu, memory := l.Reserved()
	all := l.Node().Description.Resources
	return float64(cpu)/float64(max(all.NanoCPUs, 1)) + float64(memory)/float64(max(all.MemoryBytes, 1))
}

// keep returns a new list with the elements that match.
func keep[T any](all []T, match func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !match(x) })
}
