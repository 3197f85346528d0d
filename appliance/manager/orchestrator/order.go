package orchestrator

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
	"skep/store/startorder"
)

// dependents has the services with the label skep.after, by ID.
type dependents map[string]dependent

type dependent struct {
	on   []string // the IDs of its dependencies
	wait string   // the name of the one that it waits for, or ""
}

// follow adds the services that begin or cease to wait.
func (d dependents) follow(agenda loop.Agenda, before *store.Snapshot, ch store.Changes) {
	renamed := d.followServices(ch)
	if len(d) == 0 {
		return
	}
	touched := map[string]bool{}
	for was, is := range ch.Tasks(before) {
		if is == nil {
			is = was
		}
		if is != nil {
			touched[is.ServiceID] = true
		}
	}
	// The failed task of a global job ceases to count when its node goes. What depends_on holds also depends on
	// the stack, and on whether the service itself has run.
	kinds := []object.Kind{object.KindNode, object.KindRelease, object.KindStack, object.KindStackDecisions}
	all := renamed || slices.ContainsFunc(ch.Keys, func(k store.Key) bool { return slices.Contains(kinds, k.Kind) })
	for id, was := range d {
		if !all && !touched[id] && !slices.ContainsFunc(was.on, func(on string) bool { return touched[on] }) {
			continue
		}
		svc, _ := ch.Snapshot.Services.Get(id)
		w, _ := startorder.Waiting(ch.Snapshot, svc)
		d[id] = dependent{on: startorder.Dependencies(ch.Snapshot, svc), wait: w.For}
		if w.For != was.wait {
			agenda[id] = nil
		}
	}
}

// followServices updates the keys of d, and reports whether any service has changed.
func (d dependents) followServices(ch store.Changes) (changed bool) {
	note := func(svc *object.Service) {
		if svc.Order != nil && len(svc.Order.After) > 0 {
			d[svc.ID] = dependent{}
		}
	}
	if ch.All {
		clear(d)
		for svc := range ch.Snapshot.Services.All() {
			note(svc)
		}
		return true
	}
	for _, k := range ch.Keys {
		if k.Kind != object.KindService {
			continue
		}
		changed = true
		delete(d, k.ID)
		if svc, ok := ch.Snapshot.Services.Get(k.ID); ok {
			note(svc)
		}
	}
	return changed
}

// service decides on a replicated or global service. The slot of its pre-deploy tasks is kept out
// of the other steps.
func (r *round) service(svc *object.Service) {
	var own []*slot
	if len(r.slots) > 0 && r.slots[0].Number == object.PreDeploySlot {
		own, r.slots = []*slot{r.slots[0]}, r.slots[1:]
		r.stopPreDeploy(svc, own[0])
	}
	r.setService(svc)
	if svc.AwaitsPreDeploy() {
		r.holdBack(svc)
	}
	if svc.Spec.Mode.Replicated != nil {
		r.replicated()
	} else {
		r.global()
	}
	r.update()
	r.release()
	if own != nil {
		r.slots = append(own, r.slots...)
	}
	if svc.AwaitsPreDeploy() {
		r.preDeploy(svc)
	}
}

// holdBack makes the round see a service as it was before the deploy, with its update paused. So
// restarts and further replicas get the revision that may run. If there is none, tasks are held.
func (r *round) holdBack(svc *object.Service) {
	before := *svc
	before.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
	base := r.snap.Revision(svc.ID, svc.ClearedVersion())
	if base != nil {
		before.SpecVersion, before.Spec.TaskTemplate, before.Spec.EndpointSpec = base.SpecVersion, base.Spec, base.Endpoint
	}
	r.setService(&before)
	if base != nil {
		return
	}
	r.waits = true
	for _, s := range r.slots {
		for _, a := range s.attempts {
			if a.DesiredState == swarm.TaskStateReady && r.dirty(a.Task) {
				r.removeTask(a) // it has never run, and its spec never may
			}
		}
		s.leaving = s.newest() == nil
	}
}

// stopPreDeploy stops all pre-deploy tasks but that of the current run.
func (r *round) stopPreDeploy(svc *object.Service, s *slot) {
	for _, a := range s.attempts {
		if o := svc.Order; o == nil || o.Run.State != object.PreDeployRunning || o.Run.Task != a.ID {
			r.desire(a, swarm.TaskStateShutdown)
		}
	}
}

// preDeploy takes the next step of the pre-deploy command.
func (r *round) preDeploy(svc *object.Service) {
	step := startorder.Plan(r.snap, svc, r.now)
	r.next = loop.Earliest(r.next, step.Next)
	switch {
	case step.Start:
		r.changes.Also = append(r.changes.Also, func(tx *store.Tx) { startorder.Start(tx, svc, r.now) })
	case step.Service != nil:
		r.changes.Update = append(r.changes.Update, step.Service)
	case step.Rollback != "":
		r.svc = svc
		r.rollBack(step.Rollback)
	default:
		return
	}
	r.needsAllSlots = true
}

// held reports whether a task may not start because of the order of start. Its predecessor then
// keeps running.
func (r *round) held(a *attempt) bool { return r.waits && a.DesiredState == swarm.TaskStateReady }

// vacated reports whether an update has already stopped the predecessor of a slot's i-th task. That task
// then waits for no dependency, which a deploy may have changed a moment later: the slot would stay empty.
func (r *round) vacated(s *slot, i int) bool {
	if i == 0 {
		return false
	}
	before := s.attempts[i-1]
	return before.RunningSince != 0 && before.DesiredState == swarm.TaskStateShutdown && !replace.Died(before.Task) && r.dirty(before.Task)
}

// restartClock keeps the time that a released task has waited from counting as time that it was stuck.
func (r *round) restartClock(a *attempt) {
	ordered := r.svc.Order != nil || r.svc.PreviousOrder != nil
	if ordered && object.Rank(a.Status.State) >= object.Rank(swarm.TaskStateAssigned) && !object.Ended(a.Status.State) {
		a.AppliedAt = r.now.UnixNano()
	}
}
