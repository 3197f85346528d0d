package orchestrator

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
)

// slot is a slot of a service with its tasks.
type slot struct {
	store.SlotKey
	// attempts are the slot's tasks, the oldest first.
	attempts []*attempt
	// leaving: all of the slot's tasks are to be removed.
	leaving bool
	// frozen: the slot's node takes no changes now.
	frozen bool
	// done: a task of the slot has completed in the current run of its job.
	done bool

	// revisit is set if the round has changed a task of the slot, or has let the slot leave a
	// drained node. Such a slot does not become idle.
	revisit bool
	// stays: it is on a drained node until other slots have moved.
	stays bool
	// due is when to decide on the slot again even if nothing changes; zero is never.
	due time.Time
	// counts and update describe the slot as the round saw it. [idleSlots.put] keeps them.
	counts slotCounts
	update replace.Slot
}

func (s *slot) dueAt(at time.Time) { s.due = loop.Earliest(s.due, at) }

// attempt is a task of a slot as the round has changed it.
type attempt struct {
	*object.Task
	created, changed bool
	// moving: it runs on a drained node until its replacement runs.
	moving bool
	// earlier: it belongs to an earlier run of its job.
	earlier bool
}

// counts reports whether the task is neither to be removed nor of an earlier run.
func (a *attempt) counts() bool { return a.DesiredState != swarm.TaskStateRemove && !a.earlier }

// wanted reports whether the task is to run, now or later.
func (a *attempt) wanted() bool {
	return object.Rank(a.DesiredState) <= object.Rank(swarm.TaskStateRunning)
}

func (s *slot) wanted() bool {
	return slices.ContainsFunc(s.attempts, (*attempt).wanted)
}

func (a *attempt) runs() bool { return a.wanted() && a.Status.State == swarm.TaskStateRunning }

func (s *slot) running() bool { return slices.ContainsFunc(s.attempts, (*attempt).runs) }

// newest returns the latest task that counts.
func (s *slot) newest() *attempt {
	for _, a := range slices.Backward(s.attempts) {
		if a.counts() {
			return a
		}
	}
	return nil
}

// gather adds the slots of tasks that are ordered by slot.
func (r *round) gather(tasks iter.Seq[*object.Task]) {
	first := len(r.slots)
	var s *slot
	for t := range tasks {
		if k := store.SlotOf(t); s == nil || s.SlotKey != k {
			s = &slot{SlotKey: k, leaving: true}
			r.slots = append(r.slots, s)
		}
		s.attempts = append(s.attempts, &attempt{Task: t})
		if t.DesiredState != swarm.TaskStateRemove {
			s.leaving = false
		}
	}
	for _, s := range r.slots[first:] {
		s.order()
		r.orphanLostTasks(s)
	}
}

func (r *round) sort() {
	slices.SortFunc(r.slots, func(a, b *slot) int { return a.Compare(b.SlotKey) })
}

// order sorts the tasks, the earliest first.
func (s *slot) order() {
	if len(s.attempts) < 2 {
		return
	}
	tasks := make([]*object.Task, len(s.attempts))
	for i, a := range s.attempts {
		tasks[i] = a.Task
	}
	earlier := object.OrderOfLineage(tasks)
	slices.SortFunc(s.attempts, func(a, b *attempt) int { return cmp.Or(earlier(a.Task, b.Task), cmp.Compare(a.ID, b.ID)) })
}

// task returns a new task for a slot, held at ready.
func (r *round) task(s *slot) *object.Task {
	t := &object.Task{
		ServiceID:    r.svc.ID,
		SpecVersion:  r.svc.SpecVersion,
		Slot:         s.Number,
		NodeID:       s.Node,
		DesiredState: swarm.TaskStateReady,
		Status:       swarm.TaskStatus{Timestamp: r.now, State: swarm.TaskStateNew, Message: "created"},
	}
	t.CreatedAt = r.now
	if job := r.svc.JobStatus; job != nil {
		t.JobIteration = new(job.JobIteration)
	}
	if n := s.newest(); n != nil {
		t.Replaces = n.ID
	}
	return t
}

func (r *round) create(s *slot, t *object.Task) {
	s.attempts = append(s.attempts, &attempt{Task: t, created: true})
}

// desire raises a task's desired state; it never lowers it. A task that was not assigned
// yet is shut down here, since no agent will do so.
func (r *round) desire(a *attempt, state swarm.TaskState) {
	if object.Rank(a.DesiredState) >= object.Rank(state) {
		return
	}
	r.touch(a)
	a.DesiredState = state
	if object.Rank(state) > object.Rank(swarm.TaskStateRunning) &&
		object.Rank(a.Status.State) < object.Rank(swarm.TaskStateAssigned) {
		a.SetStatus(swarm.TaskStatus{Timestamp: r.now, State: swarm.TaskStateShutdown, Message: "shutdown"})
	}
}

// orphanLostTasks ends the tasks of nodes that were removed, or have been down for
// longer than orphanAfter.
func (r *round) orphanLostTasks(s *slot) {
	for _, a := range s.attempts {
		if a.NodeID == "" || object.Ended(a.Status.State) || object.Rank(a.Status.State) < object.Rank(swarm.TaskStateAssigned) {
			continue
		}
		n, ok := r.snap.Nodes.Get(a.NodeID)
		if !ok {
			r.orphan(a, "Task belonged to a node that has been deleted")
			continue
		}
		if n.Status.State != swarm.NodeStateDown || n.StateSince == 0 {
			continue
		}
		if at := time.Unix(0, n.StateSince).Add(orphanAfter); at.After(r.now) {
			s.dueAt(at)
			continue
		}
		r.orphan(a, "Task belonged to a node that has been down for "+orphanAfter.String())
	}
}

// orphan ends a task of which no agent will report the end. Without a message it keeps its own.
func (r *round) orphan(a *attempt, message string) {
	if !object.Ended(a.Status.State) {
		r.touch(a)
		status := a.Report()
		status.Timestamp = r.now
		status.State = swarm.TaskStateOrphaned
		if message != "" {
			status.Message, status.Served = message, object.Served{}
		}
		a.SetReport(status)
	}
}

func (r *round) touch(a *attempt) {
	if !a.changed && !a.created {
		a.Task = a.Clone().(*object.Task)
		a.changed = true
	}
}

// collect gathers what the round changed.
func (r *round) collect() {
	for _, s := range r.slots {
		r.next = loop.Earliest(r.next, s.due)
		for _, a := range s.attempts {
			if a.created || a.changed {
				s.revisit = true
			}
			switch {
			case a.created:
				r.changes.Create = append(r.changes.Create, a.Task)
			case a.changed:
				r.changes.Update = append(r.changes.Update, a.Task)
			}
		}
	}
}

// lost reports whether a node is down or was removed.
func (r *round) lost(node string) bool {
	if node == "" {
		return false
	}
	n, ok := r.snap.Nodes.Get(node)
	return !ok || n.Status.State == swarm.NodeStateDown
}

func (r *round) drained(node string) bool {
	n, ok := r.snap.Nodes.Get(node)
	return ok && n.Spec.Availability == swarm.NodeAvailabilityDrain
}

// supervise stops the slot's tasks that ended or lost their node and, if none
// is left, makes the next one as the restart policy says.
func (r *round) supervise(s *slot) {
	ended, waits := r.stopped(s)
	if waits || slices.ContainsFunc(s.attempts, func(a *attempt) bool { return a.wanted() && !a.moving }) {
		return
	}
	switch newest := s.newest(); {
	case ended == nil:
		if newest == nil || r.isLeftToUpdate(newest) {
			return
		}
		ended = newest
	case ended.moving:
		ended = newest // the latest of its replacements
	}
	var tried []*object.Task
	for _, a := range s.attempts {
		if !r.dirty(a.Task) && a.counts() && !replace.Displaced(a.Task) {
			tried = append(tried, a.Task)
		}
	}
	died := replace.Died(ended.Task)
	stopped := r.svc.Spec.Mode.Global != nil && !died // its node is back
	if !stopped && !replace.RestartAllowed(r.policy(), ended.Task, tried) {
		if ended.moving { // it will not be replaced
			r.desire(ended, swarm.TaskStateShutdown)
		}
		return
	}
	t := r.task(s)
	switch {
	case died && r.dirty(ended.Task) && r.rollsBack(): // the delay is for a program that may crash again
	case died:
		t.NotBefore = replace.NotBefore(r.policy(), r.now).UnixNano()
	case !replace.Displaced(ended.Task):
		t.NotBefore = ended.NotBefore
	}
	r.create(s, t)
}

// isLeftToUpdate reports whether the updater, and not the restart policy, replaces the stopped last task of a slot.
func (r *round) isLeftToUpdate(last *attempt) bool {
	// A displaced task does not wait for its turn. But if all were replaced before the update began, it would never
	// begin, and nothing would judge the new revision. A job has no updates.
	skipsTurn := replace.Displaced(last.Task) && (replace.UpdateActive(r.svc.UpdateStatus) || object.IsJob(r.svc.Spec.Mode))
	return r.dirty(last.Task) && !r.paused() && !skipsTurn
}

// stopped stops the slot's tasks that ended or lost their node. It returns the last of
// them, or a task on a drained node that runs until it is replaced. waits reports that
// the slot has a task on a drained node that cannot move yet.
func (r *round) stopped(s *slot) (ended *attempt, waits bool) {
	for _, a := range s.attempts {
		if !a.wanted() || r.outlastsOutage(s, a) {
			continue
		}
		if !object.Ended(a.Status.State) && !r.lost(a.NodeID) {
			if !r.drained(a.NodeID) {
				continue
			}
			switch r.evict(s, a) {
			case stays:
				waits = true
				continue
			case overlaps:
				a.moving = true
				if ended == nil {
					ended = a
				}
				continue
			case stops:
			}
		}
		if from, held := replace.Held(r.policy(), a.Task, r.now); held && replace.Died(a.Task) {
			// It died while it was held back. Its replacement waits until that time,
			// or failing tasks would follow each other without a delay.
			s.dueAt(from)
			continue
		}
		r.desire(a, swarm.TaskStateShutdown)
		ended = a
	}
	return ended, waits
}
