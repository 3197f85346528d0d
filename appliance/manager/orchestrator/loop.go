// Package orchestrator makes the tasks of services match their specs: it creates
// missing tasks, replaces those that ended or have an older revision, and removes
// surplus ones.
//
// It decides for one service at a time, from the store alone. Package replace decides
// whether and when a task is replaced, and which slots are updated next.
// The scheduler chooses nodes and the reaper deletes tasks.
//
// # Decisions
//
// One decision per service covers scale, restarts, updates and deletion, because they all
// write the same tasks. In order: surplus slots are removed; ended tasks are stopped and
// replaced as the restart policy says; the update takes its next step; held tasks are
// released.
//
// A service has at most 1000 tasks that wait for a node, and 100 per node that do not run
// yet. The other slots get theirs as these find a node, so a million replicas that fit
// nowhere cost no more than a thousand.
//
// A slot is updated if its task has another revision with different content (defaults
// filled in, credentials aside), or runs on a node that the placement excludes.
//
// The tasks of a drained node are replaced like those of an update: with start-first the
// old one runs until the new one does, and the update's parallelism holds. After ten
// minutes without success the node is emptied anyway.
//
// A move for rebalancing is begun by package rebalancer, and finished here: see [round.handOver].
//
// A task with a swarm volume stays on a drained node until the volume halts for its move.
// Whenever a volume halts, or has another home node or epoch, its tasks are replaced at once, whatever
// the restart policy says.
//
// # Start order
//
// Package startorder says whether a service waits for others, and what its pre-deploy command does
// next. While it waits, no task is released, and none is stopped in favour of a held one. Until the
// command has succeeded, the service is supervised with its earlier revision: see [round.holdBack].
//
// # Jobs
//
// A job has a slot for each completion, or for each node. A slot is supervised like that
// of a service until one of its tasks completes. Every change of a job begins a new run:
// the tasks of earlier runs are removed, and the updater has no part in it. For a job with
// a schedule, package cron says when a run begins and which runs stay.
//
// # Cost
//
// A decision ([round]) usually reads only the slots that changed, and a summary of the others
// ([idleSlots]). It reads all slots when the service itself changes or is scaled down.
package orchestrator

import (
	"context"
	"time"

	"skep/appliance/manager/loop"
	"skep/store"
)

// Run orchestrates all services until ctx ends or the store fails. If rollBack is nil, it is as for [New].
func Run(ctx context.Context, s store.Proposer, rollBack RollBack) error {
	revert := revertSpec
	if rollBack != nil {
		revert = rollBack.orPause(ctx)
	}
	return loop.Follow(ctx, s, newPlan(revert))
}

// New returns the orchestrator's plan for a simulation. Its rollbacks change only the service.
func New() loop.Plan { return newPlan(revertSpec) }

func newPlan(revert reverter) loop.Plan {
	o := &orchestrator{agenda: loop.Agenda{}, idle: map[string]*idleSlots{}, dependents: dependents{}, revert: revert}
	return loop.Each(o.follow, o.plan)
}

type orchestrator struct {
	seen   *store.Snapshot
	agenda loop.Agenda
	idle   map[string]*idleSlots // by service ID

	dependents dependents
	revert     reverter
}

// follow takes in changes and returns the services to decide on.
func (o *orchestrator) follow(_ *store.Snapshot, ch store.Changes) []string {
	if ch.All {
		clear(o.idle)
	}
	concerned(o.agenda, o.seen, ch)
	o.dependents.follow(o.agenda, o.seen, ch)
	o.seen = ch.Snapshot
	return o.agenda.Services()
}

// plan decides what to write for one service, and when to decide again.
func (o *orchestrator) plan(snap *store.Snapshot, id string, now time.Time) (loop.Changes, time.Time) {
	r := o.decideOnChanged(snap, id, now)
	if r == nil {
		svc, _ := snap.Services.Get(id)
		r = decide(snap, id, nil, newIdleSlots(svc), now, o.revert)
	}
	// After a decision on the service as a whole, the next round reads all slots again.
	gone := r.idle.svc == nil && !r.hasTasks()
	if r.needsAllSlots || gone {
		delete(o.idle, id)
		return r.changes, r.next
	}
	for _, s := range r.slots {
		r.idle.put(s, now)
	}
	o.idle[id] = r.idle
	return r.changes, loop.Earliest(r.next, r.idle.nextTimer())
}

// decideOnChanged runs a round on only the slots that need one. It returns nil if that is not
// enough: the service itself has changed, it has no summary yet, or the decision needs all slots.
func (o *orchestrator) decideOnChanged(snap *store.Snapshot, id string, now time.Time) *round {
	awake := o.agenda.Take(id)
	idle := o.idle[id]
	if awake == nil || idle == nil {
		return nil
	}
	idle.wake(awake, now)
	r := decide(snap, id, awake, idle, now, o.revert)
	if r.needsAllSlots {
		return nil
	}
	return r
}
