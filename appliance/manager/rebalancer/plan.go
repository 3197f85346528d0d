package rebalancer

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/replace"
	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/rollout"
	"skep/store/startorder"
)

// Obstacle returns why no move of a service can begin now, or "". passes is set if that ends by itself.
func Obstacle(snap *store.Snapshot, svc *object.Service, now time.Time) (why string, passes bool) {
	if why = object.IsFixedInPlace(&svc.Spec); why != "" {
		return why, false
	}
	if rollout.Paused(svc.UpdateStatus) {
		return "its update is paused", false
	}
	if u := svc.UpdateStatus; u != nil && (u.State == swarm.UpdateStateUpdating || u.State == swarm.UpdateStateRollbackStarted) {
		return "it is being updated", true
	}
	if w, waits := startorder.Waiting(snap, svc); waits {
		return "it " + w.String(), false
	}
	if svc.AwaitsPreDeploy() {
		return "it is being updated", true
	}
	delay := replace.UpdateConfig(svc).Delay
	for t := range snap.Tasks.By(store.ByService, svc.ID) {
		switch n, placed := snap.Nodes.Get(t.NodeID); {
		case object.Over(t) && !wanted(t), placed && n.Status.State == swarm.NodeStateDown:
		case !wanted(t):
			return "a task is stopping", true
		case t.NodeID == "" && t.Status.Err != "": // it fits nowhere
		case t.Status.State != swarm.TaskStateRunning:
			return "a task is starting", true
		case t.Rebalanced && now.Sub(time.Unix(0, t.RunningSince)).Abs() < delay:
			return "its update delay has not passed yet", true
		case t.Rebalanced && shared(snap, t):
			return "a task is stopping", true
		}
	}
	return "", false
}

func wanted(t *object.Task) bool {
	return object.Rank(t.DesiredState) <= object.Rank(swarm.TaskStateRunning)
}

// shared reports whether another task of t's slot is still to run.
func shared(snap *store.Snapshot, t *object.Task) bool {
	for other := range snap.TasksIn(t.ServiceID, store.SlotOf(t)) {
		if other.ID != t.ID && wanted(other) {
			return true
		}
	}
	return false
}

// lastFailure returns when the latest of a service's moves began whose task died or never ran.
func lastFailure(snap *store.Snapshot, id string) (at time.Time) {
	for t := range snap.Tasks.By(store.ByService, id) {
		if t.Rebalanced && (replace.Died(t) || !wanted(t) && t.RunningSince == 0) && t.CreatedAt.After(at) {
			at = t.CreatedAt
		}
	}
	return at
}

// Begin adds the task that begins a move, and returns its ID. The orchestrator does the rest.
func Begin(tx *store.Tx, svc *object.Service, m scheduler.Move, now time.Time) string {
	slot := slices.Collect(tx.Base().TasksIn(svc.ID, store.SlotOf(m.Task)))
	t := &object.Task{
		ID: ident.NewID(), ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: m.Task.Slot, NodeID: m.To.ID,
		Replaces:     slices.MaxFunc(slot, object.OrderOfLineage(slot)).ID,
		Rebalanced:   true,
		DesiredState: swarm.TaskStateReady,
		Status:       swarm.TaskStatus{Timestamp: now, State: swarm.TaskStateNew, Message: "created"},
	}
	tx.There(svc)
	tx.Update(m.Task.Clone()) // of two who begin the same move, one fails
	tx.Create(t)
	return t.ID
}
