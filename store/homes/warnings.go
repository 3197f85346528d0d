package homes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	swarmvolumes "skep/store/volumes"
)

// Warnings returns what a deploy of some services will split or leave behind, as far as the state
// shows it. It knows of constraints and of where data is, but not of the room on the nodes.
func Warnings(s *store.Snapshot, specs ...swarm.ServiceSpec) (all []string) {
	hasData := func(spec swarm.ServiceSpec) bool { return MountsData(&spec.TaskTemplate) }
	if s.Nodes.Len() < 2 || !slices.ContainsFunc(specs, hasData) {
		return nil
	}
	var drafts []*object.Service
	for _, spec := range specs {
		drafts = append(drafts, draftOf(s, spec))
	}
	sh := NewSharing(s, drafts...)
	for _, svc := range drafts {
		all = append(all, leaving(s, svc)...)
		for _, name := range sh.uses[svc.Spec.Name] {
			if w := sh.splitting(svc, name); w != "" && !slices.Contains(all, w) {
				all = append(all, w)
			}
		}
	}
	return all
}

// draftOf returns the service of a spec's name with that spec, or a new one without an ID.
func draftOf(s *store.Snapshot, spec swarm.ServiceSpec) *object.Service {
	var draft object.Service
	for old := range s.Services.By(store.ByName, spec.Name) {
		if old.Spec.Name == spec.Name {
			draft = *old
		}
	}
	draft.Spec = spec
	return &draft
}

// leaving warns of the data that a service has on a node on which it cannot run.
func leaving(s *store.Snapshot, svc *object.Service) (all []string) {
	if svc.Spec.Mode.Replicated == nil {
		return nil
	}
	told := map[string]bool{}
	for _, tr := range homesOf(s, svc) {
		n, ok := s.Nodes.Get(tr.Task.NodeID)
		if !ok || told[Name(s, tr)] || canRun(svc, n) {
			continue
		}
		told[Name(s, tr)] = true
		all = append(all, fmt.Sprintf("service %s cannot run on %s, so %s stays behind there: on another node, the task does not have that data",
			svc.Spec.Name, swarmvolumes.NodeName(s, n.ID), labelspec.DescribeData(Name(s, tr))))
	}
	return all
}

// homesOf returns the latest trace of each volume in each slot of a draft.
func homesOf(s *store.Snapshot, svc *object.Service) (latest []Trace) {
	volumes, slots := followed(svc, &svc.Spec.TaskTemplate), slotsOf(s, svc)
	if len(slots) == 0 {
		slots[1] = nil // it may have the marks of a removed service
	}
	for slot, tasks := range slots {
		if len(tasks) > 0 && scaledAway(tasks) && !single(svc) {
			continue
		}
		seen := map[string]bool{}
		for _, tr := range withMarks(s, svc, slot, volumes, Traces(s, slices.Values(tasks))) {
			if slices.Contains(volumes, tr.Volume) && !seen[tr.Volume] && !givenUp(s, svc, tr) {
				seen[tr.Volume] = true
				latest = append(latest, tr)
			}
		}
	}
	slices.SortStableFunc(latest, func(a, b Trace) int { return cmp.Compare(a.Task.Slot, b.Task.Slot) })
	return latest
}

// canRun reports whether a service's task may be on a node, now or after waiting for it.
func canRun(svc *object.Service, n *object.Node) bool {
	lost := n.Status.State == swarm.NodeStateDown || n.Spec.Availability == swarm.NodeAvailabilityDrain
	if lost && !Restarting(n) && object.NodeReasonOf(n.Status) != object.NodeLate {
		return false
	}
	p := svc.Spec.TaskTemplate.Placement
	if p == nil {
		return true
	}
	constraints, err := object.ParseConstraints(p.Constraints)
	return err == nil && object.Match(constraints, n)
}

// splitting warns if the users of a volume or directory will not all be on one node.
func (sh *Sharing) splitting(svc *object.Service, name string) string {
	if !sh.written(name) {
		return ""
	}
	var names, common []string
	for _, u := range sh.users[name] {
		nodes := sh.destinations(u.service)
		if len(nodes) == 0 {
			continue // it runs nowhere
		}
		names = append(names, u.service.Spec.Name)
		if len(names) == 1 {
			common = nodes
		}
		common = slices.DeleteFunc(common, func(id string) bool { return !slices.Contains(nodes, id) })
		if spreads := !single(u.service) && len(nodes) > 1; spreads {
			return fmt.Sprintf("%s is shared with service %s, whose replicas can run on different nodes: each node has its own copy",
				labelspec.DescribeData(name), u.service.Spec.Name)
		}
	}
	if len(common) > 0 || len(names) < 2 || !slices.Contains(names, svc.Spec.Name) {
		return ""
	}
	slices.Sort(names)
	return fmt.Sprintf("%s is split: the services %s share it and will run on different nodes, each with its own copy",
		labelspec.DescribeData(name), strings.Join(names, ", "))
}

// destinations returns the nodes on which the tasks of a service may be after a deploy: the one that
// it stays on, or else all that it can run on.
func (sh *Sharing) destinations(svc *object.Service) (nodes []string) {
	if r := svc.Spec.Mode.Replicated; r != nil && r.Replicas != nil && *r.Replicas == 0 {
		return nil
	}
	for n := range sh.snap.Nodes.All() {
		if canRun(svc, n) {
			nodes = append(nodes, n.ID)
		}
	}
	if !single(svc) {
		return nodes
	}
	for _, use := range swarmvolumes.UsesIn(sh.snap, svc, 1) {
		if use.Volume != nil && slices.Contains(nodes, use.Volume.Home) {
			return []string{use.Volume.Home}
		}
	}
	for _, tr := range homesOf(sh.snap, svc) {
		if slices.Contains(nodes, tr.Task.NodeID) {
			return []string{tr.Task.NodeID}
		}
	}
	return nodes
}
