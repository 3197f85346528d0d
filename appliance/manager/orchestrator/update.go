package orchestrator

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// update takes the next step of the service's rolling update. Package replace chooses the step,
// from a description of each awake slot and the totals of the idle ones.
func (r *round) update() {
	var slots []*slot
	var described []replace.Slot // described[i] describes slots[i]
	for _, s := range r.slots {
		if s.leaving || s.frozen {
			continue
		}
		if !r.handOver(s) {
			r.stopReplaced(s)
		}
		s.update = r.describe(s)
		slots = append(slots, s)
		described = append(described, s.update)
	}
	step := replace.PlanUpdate(r.svc, described, r.idle.total.update, r.now)
	if step.Rollback != "" {
		r.rollBack(step.Rollback)
		return
	}
	for _, i := range step.Replace {
		r.replace(slots[i])
	}
	if step.Status != nil {
		r.needsAllSlots = true
		svc := r.svc.Clone().(*object.Service)
		svc.UpdateStatus = step.Status
		r.changes.Update = append(r.changes.Update, svc)
	}
	r.next = loop.Earliest(r.next, step.Next)
}

// rollBack returns the service to its previous spec. It drops the round's changes to tasks,
// because they were made for the spec that is being abandoned.
func (r *round) rollBack(reason string) {
	r.needsAllSlots = true
	r.slots = nil
	r.changes.Also = append(r.changes.Also, func(tx *store.Tx) { store.RollbackService(tx, r.svc, true, reason, r.now) })
}

// describe returns what the updater needs to know about a slot.
func (r *round) describe(s *slot) replace.Slot {
	u := replace.Slot{Dirty: true, Live: s.running()}
	for _, a := range s.attempts {
		if a.wanted() && a.Reason == object.ReasonFailsRequests {
			u.Failing = true
		}
		if r.dirty(a.Task) {
			continue
		}
		u.New = append(u.New, a.Task)
		if a.wanted() {
			u.Dirty = false
		}
	}
	if newest := s.newest(); newest != nil && !s.wanted() && !r.dirty(newest.Task) {
		u.Dirty = false // the new task has ended, and the restart policy does not replace it
	}
	return u
}

// stopReplaced stops the other tasks of a slot that has an up-to-date task. With start-first, it
// waits until that task runs.
func (r *round) stopReplaced(s *slot) {
	keep := r.successor(s)
	if keep == nil {
		return
	}
	if r.held(keep) || r.startFirst() && keep.Status.State != swarm.TaskStateRunning {
		return
	}
	for _, a := range s.attempts {
		if a != keep && a.wanted() {
			r.desire(a, swarm.TaskStateShutdown)
		}
	}
}

// successor returns the task that a slot should keep. Of the up-to-date tasks that are to run and
// are not leaving a drained node, it is the oldest that runs, or else the oldest, or else nil.
func (r *round) successor(s *slot) *attempt {
	var oldest *attempt
	for _, a := range s.attempts {
		if !a.wanted() || a.moving || r.dirty(a.Task) {
			continue
		}
		if a.Status.State == swarm.TaskStateRunning {
			return a
		}
		if oldest == nil {
			oldest = a
		}
	}
	return oldest
}

func (r *round) startFirst() bool {
	return replace.UpdateConfig(r.svc).Order == swarm.UpdateOrderStartFirst && volumes.StopsFirst(r.snap, r.svc) == ""
}

// replace creates a task of the current revision in a slot. With stop-first it also stops the
// old tasks; with start-first, or while the new task is held, [round.stopReplaced] does so later.
func (r *round) replace(s *slot) {
	t := r.task(s)
	for _, a := range s.attempts {
		// If the current revision has already died here, this is also a restart.
		if replace.Died(a.Task) && !r.dirty(a.Task) {
			t.NotBefore = replace.NotBefore(r.policy(), r.now).UnixNano()
		}
	}
	for _, a := range s.attempts {
		if r.held(a) || !r.startFirst() && !r.waits {
			r.desire(a, swarm.TaskStateShutdown)
		}
	}
	r.create(s, t)
}
