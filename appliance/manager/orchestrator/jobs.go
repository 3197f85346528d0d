package orchestrator

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/cron"
	"skep/store/object"
)

// job runs each slot of a job until one of its tasks has completed.
func (r *round) job() {
	for _, s := range r.slots {
		r.removeEarlierRuns(s)
		r.finish(s)
	}
	if object.RunSkipped(&r.svc.Service) {
		return
	}
	if r.svc.Spec.Mode.GlobalJob != nil {
		r.global()
		return
	}
	r.replicatedJob()
}

// removeEarlierRuns removes the tasks that a slot has from before the job's last change. Those
// of the last runs of a schedule are only stopped.
func (r *round) removeEarlierRuns(s *slot) {
	for _, a := range s.attempts {
		switch a.earlier = a.Superseded(r.svc); {
		case !a.earlier:
		case cron.Kept(r.svc, a.Task):
			r.desire(a, swarm.TaskStateShutdown)
		default:
			r.removeTask(a)
		}
	}
	s.leaving = s.newest() == nil
}

// finish marks a slot with a completed task as done, and stops its other tasks: a node
// that was down may report the completion when the task has been replaced.
func (r *round) finish(s *slot) {
	s.done = slices.ContainsFunc(s.attempts, func(a *attempt) bool { return a.Completed() && !a.Superseded(r.svc) })
	for _, a := range s.attempts {
		if s.done && !a.Completed() {
			r.desire(a, swarm.TaskStateShutdown)
		}
	}
}

// replicatedJob supervises the slots that have begun, and begins more while fewer than
// MaxConcurrent are active. A slot that its restart policy has given up is not active. No
// slot begins while a task of an earlier run is stopping.
func (r *round) replicatedJob() {
	r.countMoves(r.slots)
	all := r.idle.total
	for _, s := range r.slots {
		if !s.leaving && !s.done {
			r.supervise(s)
		}
		stopping := slices.ContainsFunc(s.attempts, r.stopping)
		if !s.leaving {
			s.counts.taken = 1
		} else if stopping {
			s.counts.earlier = 1
		}
		if stopping || s.wanted() && !s.done {
			s.counts.active = 1
		}
		all.add(s.counts, 1)
	}
	total, concurrent := jobSize(r.svc.Spec.Mode)
	if all.earlier > 0 {
		concurrent = 0
	}
	r.fillSlots(min(concurrent-all.active, r.vacancies(r.slots)), total)
}

// jobSize returns the number of slots of a replicated job, and how many may be active.
// MaxConcurrent 0 is no limit: docker service scale leaves it so in a job that was
// created with 0 replicas.
func jobSize(mode swarm.ServiceMode) (total, concurrent int) {
	mode = object.Copy(mode)
	object.FillMode(&mode)
	total = int(min(*mode.ReplicatedJob.TotalCompletions, maxSlots))
	return total, cmp.Or(int(min(*mode.ReplicatedJob.MaxConcurrent, maxSlots)), total)
}
