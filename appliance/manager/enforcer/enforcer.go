// Package enforcer evicts tasks from nodes that no longer meet the service's constraints
// or lack the resources that the tasks reserve.
//
// It examines ready and active nodes when they change. Tasks of one service are evicted
// one at a time: the next one keeps running until the previous one's replacement runs. Changes
// to the service itself are handled by the updater. No task is evicted while the start order
// holds its service back.
package enforcer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/tidwall/btree"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/replace"
	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/startorder"
	"skep/store/volumes"
)

const (
	// interval is how often the enforcer checks whether the next task may be evicted.
	interval = time.Second
	// startTimeout is how long a starting task holds up further evictions.
	startTimeout = 30 * time.Second
)

// Run enforces until ctx ends or the store fails.
func Run(ctx context.Context, s store.Proposer) error {
	return loop.Follow(ctx, s, New())
}

// New returns the enforcer's plan for one term of leadership.
func New() loop.Plan { return (&enforcer{nodes: map[string]*btree.Set[string]{}}).plan }

type enforcer struct {
	// nodes has for each service the nodes that may have unfit tasks of it.
	nodes map[string]*btree.Set[string]
	// due is when to look at these services again.
	due time.Time
}

func (e *enforcer) plan(_ *store.Snapshot, ch store.Changes, now time.Time) (c loop.Changes, next time.Time) {
	for _, id := range changedNodes(ch) {
		if len(e.examine(ch.Snapshot, id)) > 0 {
			e.due = now
		}
	}
	if !e.due.After(now) {
		e.due = now.Add(interval)
		for _, service := range slices.Sorted(maps.Keys(e.nodes)) {
			if held(ch.Snapshot, service) || moving(ch.Snapshot, service, now) {
				continue
			}
			if t := e.first(ch.Snapshot, service); t != nil {
				t = t.Clone().(*object.Task)
				replace.Evict(t, now)
				c.Update = append(c.Update, t)
			}
		}
	}
	if len(e.nodes) == 0 {
		return c, next
	}
	return c, e.due
}

// held reports whether the order of start keeps a service from running new tasks of its spec.
func held(snap *store.Snapshot, service string) bool {
	svc, ok := snap.Services.Get(service)
	if !ok {
		return false
	}
	_, waits := startorder.Waiting(snap, svc)
	return waits || svc.AwaitsPreDeploy()
}

func changedNodes(ch store.Changes) (ids []string) {
	if ch.All {
		for n := range ch.Snapshot.Nodes.All() {
			ids = append(ids, n.ID)
		}
	}
	for _, k := range ch.Keys {
		if k.Kind == object.KindNode {
			ids = append(ids, k.ID)
		}
	}
	return ids
}

// examine returns the tasks to evict from a node, and notes the node for their services.
func (e *enforcer) examine(snap *store.Snapshot, node string) []*object.Task {
	n, ok := snap.Nodes.Get(node)
	if !ok || n.Status.State != swarm.NodeStateReady || n.Spec.Availability != swarm.NodeAvailabilityActive {
		return nil
	}
	tasks := unfit(snap, n)
	for _, t := range tasks {
		if e.nodes[t.ServiceID] == nil {
			e.nodes[t.ServiceID] = new(btree.Set[string])
		}
		e.nodes[t.ServiceID].Insert(node)
	}
	return tasks
}

// first returns the next task of a service to evict, or nil. A node is forgotten only when it
// has none, since the write of an eviction may fail.
func (e *enforcer) first(snap *store.Snapshot, service string) *object.Task {
	for nodes := e.nodes[service]; nodes.Len() > 0; nodes.PopMin() {
		node, _ := nodes.Min()
		for _, t := range e.examine(snap, node) {
			if t.ServiceID == service {
				return t
			}
		}
	}
	delete(e.nodes, service)
	return nil
}

// unfit returns the tasks that do not suit their node, in the order of their creation. Tasks
// that are to stop do not count: their resources are about to be free.
func unfit(snap *store.Snapshot, n *object.Node) []*object.Task {
	var tasks []*object.Task
	for t := range snap.Tasks.By(store.ByNode, n.ID) {
		if object.Rank(t.Status.State) >= object.Rank(swarm.TaskStateAssigned) && !object.Ended(t.Status.State) && !object.Ended(t.DesiredState) {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, func(a, b *object.Task) int {
		return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ID, b.ID))
	})
	free := scheduler.Have(&n.Description.Resources)
	excluded := map[string]bool{} // by service
	var out []*object.Task
	for _, t := range tasks {
		var reserved scheduler.Resources
		if rev := snap.Revision(t.ServiceID, t.SpecVersion); rev != nil {
			// A container keeps its devices while their CDI file is broken or being written anew.
			reserved = new(scheduler.Reserved(&rev.Spec)).WithoutDevices()
		}
		if _, known := excluded[t.ServiceID]; !known {
			// The orchestrator handles global services. The platforms are those of the newest image, which the task may not have.
			svc, found := snap.Services.Get(t.ServiceID)
			excluded[t.ServiceID] = found && !object.IsGlobal(svc.Spec.Mode) &&
				object.NewPlacement(svc.Spec.TaskTemplate.Placement).Check(n) == object.UnmetConstraint
		}
		// A task with data could only wait. Its swarm volumes move first, and then stop it.
		isExcluded := excluded[t.ServiceID] && !volumes.AtHome(snap, t) && homes.Stays(snap, t) == ""
		if !free.Fits(&reserved) || isExcluded {
			out = append(out, t)
			continue
		}
		free.Take(&reserved, 1)
	}
	return out
}

// moving reports whether a task of the service is stopping or starting.
func moving(snap *store.Snapshot, service string, now time.Time) bool {
	for t := range snap.Tasks.By(store.Unsettled, service) {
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
