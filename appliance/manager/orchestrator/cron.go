package orchestrator

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/store/cron"
	"skep/store/object"
)

// scheduledJob supervises the run of a job with a schedule, notes its end, and begins the next one
// when it is due. Between runs no task is created, not even for a new node.
func (r *round) scheduledJob() {
	svc := r.svc
	if cron.Running(svc) {
		r.job()
		if r.runIsOver() {
			svc = cron.End(svc, r.runSucceeded(), r.now)
		}
	} else {
		r.rest()
	}
	var again time.Time
	if !r.snap.Rehearsal() {
		svc, again = cron.Plan(svc, r.now)
	}
	r.next = loop.Earliest(r.next, again)
	if svc == r.svc {
		return
	}
	r.needsAllSlots = true
	r.changes.Update = append(r.changes.Update, svc)
	if svc.JobStatus.JobIteration != r.svc.JobStatus.JobIteration {
		r.slots = nil // their changes were for the run that is being replaced
	}
}

// rest stops what is left of runs that are over.
func (r *round) rest() {
	for _, s := range r.slots {
		r.removeEarlierRuns(s)
		for _, a := range s.attempts {
			if !a.Completed() {
				r.desire(a, swarm.TaskStateShutdown)
			}
		}
	}
}

// runIsOver reports whether no task of the job runs or is still to come.
func (r *round) runIsOver() bool {
	over := r.idle.total.active == 0
	for _, s := range r.slots {
		if slices.ContainsFunc(s.attempts, func(a *attempt) bool {
			return r.stopping(a) || a.wanted() && !s.done && (!s.frozen || !object.Ended(a.Status.State))
		}) {
			s.counts.active, over = 1, false
		}
	}
	return over && !r.awaitsNode()
}

// awaitsNode reports whether a global job has yet to run on a node that is expected to connect.
// To a new leader all nodes are unknown at first.
func (r *round) awaitsNode() bool {
	if r.svc.Spec.Mode.GlobalJob == nil {
		return false
	}
	for n := range r.snap.Nodes.All() {
		if n.Status.State != swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive && r.fit(n) {
			return true
		}
	}
	return false
}

// runSucceeded reports whether all slots of a run that is over have completed. It needs all slots.
func (r *round) runSucceeded() bool {
	done, want := 0, 1
	for _, s := range r.slots {
		if s.done {
			done++
		} else if !s.leaving {
			return false
		}
	}
	if r.svc.Spec.Mode.ReplicatedJob != nil {
		want, _ = jobSize(r.svc.Spec.Mode)
	}
	return done >= want
}
