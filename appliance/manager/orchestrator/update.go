package orchestrator

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/restart"
	"skep/appliance/manager/updater"
	"skep/store"
	"skep/store/object"
)

// update makes the next step of the service's update.
func (r *round) update() {
	var kept []*slot
	var seen []updater.Slot
	for _, s := range r.slots {
		if s.leaving || s.frozen {
			continue
		}
		r.settle(s)
		s.update = r.describe(s)
		kept, seen = append(kept, s), append(seen, s.update)
	}
	d := updater.Plan(r.svc, seen, r.rest.update, r.now)
	r.whole = r.whole || d.Rollback != "" || d.Status != nil
	if d.Rollback != "" {
		// The other changes wait for the spec after the rollback.
		svc, now := r.svc, r.now
		r.slots = nil
		r.changes.Also = append(r.changes.Also, func(tx *store.Tx) { store.RollbackService(tx, svc, true, d.Rollback, now) })
		return
	}
	for _, i := range d.Replace {
		r.change(kept[i])
	}
	if d.Status != nil {
		svc := r.svc.Clone().(*object.Service)
		svc.UpdateStatus = d.Status
		r.changes.Update = append(r.changes.Update, svc)
	}
	r.next = loop.Earliest(r.next, d.Next)
}

func (r *round) describe(s *slot) updater.Slot {
	u := updater.Slot{Dirty: true}
	for _, a := range s.attempts {
		if a.Status.State == swarm.TaskStateRunning && a.wanted() {
			u.Live = true
		}
		if !r.dirty(a.Task) {
			u.New = append(u.New, a.Task)
			if a.wanted() {
				u.Dirty = false
			}
		}
	}
	if newest := s.newest(); newest != nil && !s.wanted() && !r.dirty(newest.Task) {
		u.Dirty = false // it ended, and its policy leaves it at that
	}
	return u
}

// settle stops the tasks of a slot that a newer task has replaced.
func (r *round) settle(s *slot) {
	var heir *attempt
	for _, a := range s.attempts {
		if !a.wanted() || a.moving || r.dirty(a.Task) {
			continue
		}
		if heir == nil || (a.Status.State == swarm.TaskStateRunning && heir.Status.State != swarm.TaskStateRunning) {
			heir = a
		}
	}
	if heir == nil || (r.startFirst() && heir.Status.State != swarm.TaskStateRunning) {
		return
	}
	for _, a := range s.attempts {
		if a != heir && a.wanted() {
			r.desire(a, swarm.TaskStateShutdown)
		}
	}
}

func (r *round) startFirst() bool {
	return updater.Config(r.svc).Order == swarm.UpdateOrderStartFirst
}

// change replaces the task of a slot by one of the new revision.
func (r *round) change(s *slot) {
	t := r.task(s)
	for _, a := range s.attempts {
		if restart.Died(a.Task) && !r.dirty(a.Task) {
			t.NotBefore = restart.NotBefore(r.policy(), r.now).UnixNano()
		}
	}
	if !r.startFirst() {
		for _, a := range s.attempts {
			r.desire(a, swarm.TaskStateShutdown)
		}
	}
	r.create(s, t)
}
