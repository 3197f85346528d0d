package homes

import (
	"cmp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	swarmvolumes "skep/store/volumes"
	"skep/store/warning"
)

// Services that share local data may land on different nodes. Such a deploy succeeds without an error, so this file
// predicts it. A draft is a service as the deploy would leave it.

// SplitWarnings returns a warning for each local volume or directory that deploying specs would split. It considers
// the placement and where the data is, but not the free resources of the nodes.
func SplitWarnings(s *store.Snapshot, specs ...swarm.ServiceSpec) (all warning.List) {
	var drafts []*object.Service
	for _, spec := range specs {
		drafts = append(drafts, draftOf(s, spec))
	}
	hasData := func(spec swarm.ServiceSpec) bool { return MountsData(&spec.TaskTemplate) }
	if s.Nodes.Len() < 2 || !slices.ContainsFunc(specs, hasData) {
		return nil
	}
	sh := NewSharing(s, drafts...)
	for _, svc := range drafts {
		for _, name := range sh.uses[svc.Spec.Name] {
			if becomesSwarmVolume(drafts, name) {
				continue
			}
			if w, splits := sh.splitting(svc, name); splits && !all.Has(w) {
				all = append(all, w)
			}
		}
	}
	return all
}

// becomesSwarmVolume reports whether a deploy means name to be a swarm volume. Its client asks for a plan before
// it creates that volume, so the mounts still look local. But only for a swarm volume does it list the writers.
func becomesSwarmVolume(drafts []*object.Service, name string) bool {
	return slices.ContainsFunc(drafts, func(svc *object.Service) bool {
		_, listed := swarmvolumes.PartnersOf(svc, name)
		return listed
	})
}

// Evicts reports whether spec no longer allows a running task of its service on the node that it has.
func Evicts(s *store.Snapshot, spec swarm.ServiceSpec) bool {
	draft := draftOf(s, spec)
	placement := object.NewPlacement(spec.TaskTemplate.Placement)
	for t := range s.Tasks.By(store.ByService, draft.ID) {
		n, hasNode := s.Nodes.Get(t.NodeID)
		runs := hasNode && t.Status.State == swarm.TaskStateRunning
		if runs && (isGone(n) || !placement.Allows(n)) {
			return true
		}
	}
	return false
}

// draftOf returns a copy of the stored service with its spec replaced, or a new service without an ID.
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

// homesOf returns where the data of a draft is: for each slot and volume, the last task that used it ([Trace]).
func homesOf(s *store.Snapshot, svc *object.Service) (latest []Trace) {
	volumes := followed(svc, &svc.Spec.TaskTemplate)
	slots := slotsOf(s, svc)
	if len(slots) == 0 {
		slots[1] = nil // a new service may inherit the data of a removed one (object.Home)
	}
	for slot, tasks := range slots {
		isScaledAway := len(tasks) > 0 && scaledAway(tasks)
		if isScaledAway && !single(svc) {
			continue
		}
		seen := map[string]bool{}
		for _, tr := range withMarks(s, svc, slot, volumes, Traces(s, slices.Values(tasks))) {
			needsHome := slices.Contains(volumes, tr.Volume) && !seen[tr.Volume]
			if needsHome && !givenUp(s, svc, tr) {
				seen[tr.Volume] = true
				latest = append(latest, tr)
			}
		}
	}
	slices.SortStableFunc(latest, func(a, b Trace) int { return cmp.Compare(a.Task.Slot, b.Task.Slot) })
	return latest
}

// candidates returns the IDs of the nodes that a service's task may be on, now or after waiting for them.
func candidates(s *store.Snapshot, svc *object.Service) (nodes []string) {
	placement := object.NewPlacement(svc.Spec.TaskTemplate.Placement)
	for n := range s.Nodes.All() {
		if !isGone(n) && placement.Allows(n) {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}

// isGone reports whether a node is down or drained, and tasks do not wait for it.
func isGone(n *object.Node) bool {
	unavailable := n.Status.State == swarm.NodeStateDown || n.Spec.Availability == swarm.NodeAvailabilityDrain
	expectedBack := Restarting(n) || object.NodeReasonOf(n.Status) == object.NodeLate
	return unavailable && !expectedBack
}

// splitting returns a warning if the services that share the named volume or directory will not all be on one node.
func (sh *Sharing) splitting(svc *object.Service, name string) (none warning.Warning, splits bool) {
	if !sh.written(name) {
		return none, false
	}
	var names []string  // the services that will run
	var common []string // the nodes on which all of them can run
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
			return warning.Once(warning.DataSharedWithReplicas, name+" "+u.service.Spec.Name,
				"%s is shared with service %s, whose replicas can run on different nodes: each node has its own copy",
				labelspec.DescribeData(name), u.service.Spec.Name), true
		}
	}
	sharesWithOthers := len(names) >= 2 && slices.Contains(names, svc.Spec.Name)
	if len(common) > 0 || !sharesWithOthers {
		return none, false
	}
	slices.Sort(names)
	return warning.Once(warning.DataSplit, name+" "+strings.Join(names, " "),
		"%s is split: the services %s share it and will run on different nodes, each with its own copy",
		labelspec.DescribeData(name), strings.Join(names, ", ")), true
}

// destinations returns the nodes on which the tasks of a service may be after a deploy. A single task stays with its
// swarm volume, or else with its local data. Other tasks may be on any node that they can run on.
func (sh *Sharing) destinations(svc *object.Service) []string {
	if object.ScaledToZero(&svc.Spec) {
		return nil
	}
	nodes := candidates(sh.snap, svc)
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
