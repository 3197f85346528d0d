package endpoints

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/replace"
	"skep/appliance/wire"
	"skep/store"
	"skep/store/object"
)

// A service is in a gap while it has no running task because the managers have stopped one in order to start another:
// in a stop-first update, a drain or the move of a volume. Proxies hold its requests meanwhile, and limit the time
// themselves. A gap begins in the version in which the last task drains, so no proxy learns of one without the other.

// followGaps updates the gaps of the services whose tasks have changed. before is the previous snapshot, or nil.
func (r *round) followGaps(before *store.Snapshot, keys []store.Key) {
	services := map[string]bool{}
	note := func(k store.Key) {
		if k.Kind != object.KindTask {
			return
		}
		t, ok := r.snap.Tasks.Get(k.ID)
		if !ok && before != nil {
			t, ok = before.Tasks.Get(k.ID)
		}
		if ok {
			services[t.ServiceID] = true
		}
	}
	for _, k := range keys {
		note(k)
	}
	for k := range r.dirtyAttached { // it also has the tasks of nodes that went down
		note(k)
	}
	for id := range services {
		r.setGap(id)
	}
}

// setGap updates the fact about a service's gap. The fact about its routes must be up to date.
func (r *round) setGap(service string) {
	routes := factKey{kindRoute, string(object.KindService) + "/" + service}
	k := factKey{kindGap, routes.id + "/gap"}
	inGap := r.edge.routes.has(routes) && r.waiting.running[service] == 0 && awaitsSuccessor(r.snap, service)
	if inGap == r.edge.gaps.has(k) {
		return
	}
	r.announce(k)
	if !inGap {
		r.edge.gaps.drop(k, gone(wire.NetworkItem{Edge: &wire.EdgeFact{ID: k.id}}), r.version)
	} else if item, err := (wire.NetworkItem{Edge: &wire.EdgeFact{ID: k.id, Gap: &wire.Gap{Service: service}}}).Encoded(); err != nil {
		r.refused(err)
	} else {
		r.edge.gaps.set(k, item, r.version)
	}
}

// awaitsSuccessor reports whether a service has a task that is yet to run, and replaces another by plan.
func awaitsSuccessor(snap *store.Snapshot, service string) bool {
	svc, ok := snap.Services.Get(service)
	if !ok {
		return false
	}
	for t := range snap.Tasks.By(store.ByService, service) {
		isAwaited := !stops(t) && t.RunningSince == 0 && t.Replaces != ""
		if isAwaited && isPlanned(snap, svc.UpdateStatus, t) {
			return true
		}
	}
	return false
}

// isPlanned reports whether t is to take over from a task that the managers have stopped, and not from one that was lost.
func isPlanned(snap *store.Snapshot, update *swarm.UpdateStatus, t *object.Task) bool {
	if update != nil && update.State == swarm.UpdateStateRollbackStarted {
		return true // even after a crash, because the version that worked is on its way
	}
	// While the update goes on, a crash may be followed by a rollback.
	if isRestart := t.NotBefore > t.CreatedAt.UnixNano(); isRestart && !replace.UpdateActive(update) {
		return false
	}
	for t.RunningSince == 0 {
		if t.Replaces == "" {
			return false // the slot has never served
		}
		earlier, ok := snap.Tasks.Get(t.Replaces)
		if !ok {
			return true // with a short history, a task is deleted as soon as it has stopped
		}
		t = earlier
	}
	isStopping := t.Status.State == swarm.TaskStateRunning && !down(snap, t.NodeID)
	hasStopped := object.Over(t) && t.Status.State != swarm.TaskStateOrphaned && !replace.Died(t)
	return stops(t) && (isStopping || hasStopped)
}
