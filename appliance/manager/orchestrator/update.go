package orchestrator

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
	"skep/store/object/ready"
	"skep/store/rollout"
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
	for _, s := range slots {
		r.endTrial(s, step.Status)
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
	r.changes.Also = append(r.changes.Also, func(tx *store.Tx) { r.revert(tx, r.svc, reason, r.now) })
}

// describe returns what the updater needs to know about a slot.
func (r *round) describe(s *slot) replace.Slot {
	u := replace.Slot{Dirty: true, Live: s.running(), HasReadyOld: r.hasReadyOld(s)}
	u.Missed = replace.KeepsReplicasUp(r.svc) && !slices.ContainsFunc(s.attempts, func(a *attempt) bool { return volumes.Works(a.Task) })
	for i, a := range s.attempts {
		if a.wanted() && a.Reason == object.ReasonFailsRequests {
			u.Failing = true
		}
		if a.runs() && r.shaky(s, i) {
			u.Shaky = true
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

func (r *round) hasReadyOld(s *slot) bool {
	return slices.ContainsFunc(s.attempts, func(a *attempt) bool {
		return a.runs() && r.dirty(a.Task) && ready.Of(ready.Stored(a.Task)) == ready.Ready
	})
}

// shaky reports whether the slot's i-th task, which runs, is worth less than others that do. One that
// crashes again and again runs for a moment each time.
func (r *round) shaky(s *slot, i int) bool {
	const recently = time.Minute
	a := s.attempts[i]
	restarted := i > 0 && replace.Died(s.attempts[i-1].Task) && s.attempts[i-1].SpecVersion == a.SpecVersion
	young := a.RunningSince > r.svc.UpdatedAt.Add(-recently).UnixNano()
	evidence := ready.Stored(a.Task)
	evidence.MustAnswer = true
	return restarted && young || ready.Of(evidence) != ready.Ready
}

// stopReplaced stops the other tasks of a slot that has an up-to-date task. With stop-first, one
// that works stays while that task is being prepared. With start-first, all wait until it runs and,
// if its requests are judged, until it has passed.
func (r *round) stopReplaced(s *slot) {
	keep := r.successor(s)
	if keep == nil {
		return
	}
	if r.held(keep) || r.startFirst() && keep.Status.State != swarm.TaskStateRunning {
		return
	}
	if r.onTrial(s, keep) || r.prepares(keep) && slices.ContainsFunc(s.attempts, r.worksOn) {
		return
	}
	r.keepOnly(s, keep)
}

// worksOn reports whether an outdated task is worth keeping until its successor can start.
func (r *round) worksOn(a *attempt) bool {
	return a.runs() && r.dirty(a.Task) && a.Reason != object.ReasonFailsRequests
}

// prepares reports whether a task is on its way to have its image and container, and needs nothing of
// its predecessor for that. Only that task's end may free an address, a folder or a device.
func (r *round) prepares(a *attempt) bool {
	rank, waits := object.Rank(a.Status.State), a.Status.Err != ""
	if rank < object.Rank(swarm.TaskStateAssigned) {
		return !waits
	}
	lacksDevice := waits && len(object.GenericResources(&r.svc.Spec.TaskTemplate)) > 0
	// One that was rejected has not become ready, whatever its rank says.
	return rank < object.Rank(swarm.TaskStateReady) && !lacksDevice || replace.Died(a.Task)
}

func (r *round) keepOnly(s *slot, keep *attempt) {
	for _, a := range s.attempts {
		if a != keep && a.wanted() {
			r.desire(a, swarm.TaskStateShutdown)
		}
	}
}

// onTrial reports whether next runs beside an old task that may yet be the one to stay.
func (r *round) onTrial(s *slot, next *attempt) bool {
	serves := func(a *attempt) bool { return r.worksOn(a) && !a.moving }
	if !next.runs() || !slices.ContainsFunc(s.attempts, serves) {
		return false
	}
	onTrial, until := replace.OnTrial(r.svc, next.Task, r.hasReadyOld(s), r.now)
	s.dueAt(until)
	return onTrial
}

// endTrial chooses between the old and the new task of a slot, if no verdict is to come. status is
// the one that the update gets in this round, or nil.
func (r *round) endTrial(s *slot, status *swarm.UpdateStatus) {
	next := r.successor(s)
	if next == nil || !r.onTrial(s, next) {
		return
	}
	// [round.holdBack] makes up a pause that has no start.
	paused := rollout.Paused(status) || r.paused() && r.svc.UpdateStatus.StartedAt != nil
	failed := next.Reason == object.ReasonFailsRequests
	switch {
	case paused, failed && !replace.UpdateActive(r.svc.UpdateStatus):
		r.desire(next, swarm.TaskStateShutdown)
	case failed: // the service's settings let the update go on in spite of it
		r.keepOnly(s, next)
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

func (r *round) startFirst() bool { return replace.StartsFirst(r.snap, r.svc) }

// replace creates a task of the current revision in a slot. With stop-first it also stops the old
// tasks that do not work, unless the new task is held. [round.stopReplaced] stops the others later.
func (r *round) replace(s *slot) {
	t := r.task(s)
	for _, a := range s.attempts {
		// If the current revision has already died here, this is also a restart.
		if replace.Died(a.Task) && !r.dirty(a.Task) {
			t.NotBefore = replace.NotBefore(r.policy(), r.now).UnixNano()
		}
	}
	for _, a := range s.attempts {
		if r.held(a) || !r.startFirst() && !r.waits && !r.worksOn(a) {
			r.desire(a, swarm.TaskStateShutdown)
		}
	}
	r.create(s, t)
}
