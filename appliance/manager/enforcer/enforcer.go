// Package enforcer evicts tasks from nodes that no longer meet the service's constraints
// or lack the resources that the tasks reserve.
//
// It examines ready and active nodes when they change. Tasks of one service are evicted
// one at a time: the next one runs on until the replacement of the last one runs. Changes
// of the service itself are handled by the updater.
package enforcer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/restart"
	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/object"
)

const (
	// interval is how often the enforcer checks whether the next task may be evicted.
	interval = time.Second
	// startTimeout is how long a starting task holds up further evictions.
	startTimeout = 30 * time.Second
)

// Run enforces until ctx ends or the store fails.
func Run(ctx context.Context, s store.Proposer) error {
	return loop.Follow(ctx, s, loop.Each(nodes, Plan))
}

func nodes(_ *store.Snapshot, ch store.Changes) []string {
	ids := map[string]bool{}
	if ch.All {
		for n := range ch.Snapshot.Nodes.All() {
			ids[n.ID] = true
		}
	}
	for _, k := range ch.Keys {
		if k.Kind == object.KindNode {
			ids[k.ID] = true
		}
	}
	return slices.Collect(maps.Keys(ids))
}

// Plan decides which tasks of a node are evicted now.
func Plan(snap *store.Snapshot, id string, now time.Time) (c loop.Changes, next time.Time) {
	n, ok := snap.Nodes.Get(id)
	if !ok || n.Status.State != swarm.NodeStateReady || n.Spec.Availability != swarm.NodeAvailabilityActive {
		return c, next
	}
	evicted := map[string]bool{} // by service
	for _, t := range unfit(snap, n) {
		if evicted[t.ServiceID] || moving(snap, t.ServiceID, now) {
			next = now.Add(interval)
			continue
		}
		evicted[t.ServiceID] = true
		t = t.Clone().(*object.Task)
		restart.Evict(t, now)
		c.Update = append(c.Update, t)
	}
	return c, next
}

// unfit returns the tasks that do not suit their node, in the order of their creation.
func unfit(snap *store.Snapshot, n *object.Node) []*object.Task {
	var tasks []*object.Task
	for t := range snap.Tasks.By(store.ByNode, n.ID) {
		if object.Rank(t.Status.State) >= object.Rank(swarm.TaskStateAssigned) && !object.Ended(t.Status.State) {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, func(a, b *object.Task) int {
		return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ID, b.ID))
	})
	free := scheduler.Have(&n.Description.Resources)
	constraints := map[string][]object.Constraint{}
	var out []*object.Task
	for _, t := range tasks {
		var reserved scheduler.Resources
		if rev := snap.Revision(t.ServiceID, t.SpecVersion); rev != nil {
			reserved = scheduler.Reserved(&rev.Spec)
		}
		wanted := object.Rank(t.DesiredState) <= object.Rank(swarm.TaskStateRunning)
		cs, ok := constraints[t.ServiceID]
		if !ok {
			if svc, found := snap.Services.Get(t.ServiceID); found &&
				!object.IsGlobal(svc.Spec.Mode) && svc.Spec.TaskTemplate.Placement != nil { // the orchestrator handles global services
				if parsed, err := object.ParseConstraints(svc.Spec.TaskTemplate.Placement.Constraints); err == nil {
					cs = parsed
				}
			}
			constraints[t.ServiceID] = cs
		}
		if wanted && (!free.Fits(&reserved) || !object.Match(cs, n)) {
			out = append(out, t)
			continue
		}
		free.Take(&reserved, 1)
	}
	return out
}

// moving reports whether a task of the service is stopping or starting.
func moving(snap *store.Snapshot, service string, now time.Time) bool {
	for t := range snap.Tasks.By(store.ByService, service) {
		switch {
		case object.Over(t) || t.Status.State == swarm.TaskStateRunning && !object.Ended(t.DesiredState):
		case object.Ended(t.DesiredState):
			if n, ok := snap.Nodes.Get(t.NodeID); ok && n.Status.State == swarm.NodeStateReady {
				return true
			}
		case now.Sub(t.CreatedAt) < startTimeout || now.Sub(time.Unix(0, t.AppliedAt)) < startTimeout:
			return true
		}
	}
	return false
}
