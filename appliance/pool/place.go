package pool

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/dustin/go-humanize/english"

	"skep/admin/engine/poolapi"
	"skep/admin/engine/remote"
	"skep/appliance/manager/scheduler"
	"skep/store/errkind"
	"skep/store/object"
)

// loadsOf returns the loads of all nodes by their IDs. A container counts from its creation
// until it has ended. Tasks are counted from the store.
func loadsOf(tasks map[string]scheduler.Load, hosts []poolapi.Host) map[string]scheduler.Load {
	used := map[string][]scheduler.Use{}
	for _, c := range poolapi.SelectContainers(hosts, func(c poolapi.ContainerInfo) bool { return !c.Ended() && c.Labels[remote.TaskLabel] == "" }) {
		used[c.Node.ID] = append(used[c.Node.ID], scheduler.Use(c.Use))
	}
	loads := maps.Clone(tasks)
	for id, containers := range used {
		loads[id] = loads[id].With(containers...)
	}
	return loads
}

// place chooses the node for a container. tasks has the loads of all hosts; random is any number.
func place(tasks map[string]scheduler.Load, hosts []poolapi.Host, s *poolapi.Spec, strategy string, random uint) (*object.Node, error) {
	loads, filters := loadsOf(tasks, hosts), slices.Concat(s.Dependencies(hosts), s.Filters)
	candidates, err := required(hosts, filters)
	if err != nil {
		return nil, err
	}
	var nodes []scheduler.Load
	byID := map[string]poolapi.Host{}
	for _, h := range candidates {
		nodes, byID[h.Node.ID] = append(nodes, loads[h.Node.ID]), h
	}
	if nodes, err = scheduler.Fit(nodes, scheduler.Use(poolapi.UseOf(s.HostConfig)), s.Platforms); err != nil {
		return nil, err
	}
	for _, f := range filters {
		if preferred := poolapi.Keep(nodes, func(l scheduler.Load) bool { return f.Match(byID[l.Node().ID]) }); len(preferred) > 0 {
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
func required(hosts []poolapi.Host, filters []poolapi.Filter) ([]poolapi.Host, error) {
	var reasons []string
	health := poolapi.Filter{Text: "the health filter", Match: func(h poolapi.Host) bool { return h.Err == nil }}
	for _, f := range append([]poolapi.Filter{health}, filters...) {
		if f.Soft {
			continue
		}
		left := poolapi.Keep(hosts, f.Match)
		if n := len(hosts) - len(left); n > 0 {
			reasons = append(reasons, f.Text+" not satisfied on "+english.Plural(n, "node", ""))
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
