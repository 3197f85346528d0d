// Package rebalancer moves running tasks, so that a service is spread over its nodes as evenly as
// if it had just been created.
//
// The scheduler finds the moves. A move begins with a second task in the slot, which has its node from
// the start and so cannot land elsewhere. The orchestrator then stops the old task, in the order of
// the service's updates. A move is stored in these tasks alone: it survives a change of leader, needs
// no format level, and leaves the service as it is. A service has one move at a time.
//
// The loop begins moves for services that have the label skep.rebalance or a stored request. A
// command that waits for its moves begins them through the API instead.
package rebalancer

import (
	"context"
	"maps"
	"slices"
	"time"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

const (
	// proof is how long a node must have been ready before the label moves tasks to it.
	proof = 5 * time.Minute
	// respite is how long the label moves nothing after a move that failed.
	respite = time.Hour
	// patience is how long a request lasts if its service does not come to rest.
	patience = 24 * time.Hour
	// A service is looked at every soon while it is being rebalanced, and else every seldom.
	soon   = time.Second
	seldom = time.Minute
)

// watched is a service with the label or a request.
type watched struct {
	due time.Time
	// active: a move has begun since the service was last found balanced.
	active bool
	// failed is the highest result of lastFailure, whose task the reaper may delete.
	failed time.Time
}

type rebalancer struct {
	services map[string]*watched
	next     time.Time
}

// Run rebalances until ctx ends or the store fails.
func Run(ctx context.Context, s store.Proposer) error {
	r := &rebalancer{services: map[string]*watched{}}
	return loop.Follow(ctx, s, r.plan)
}

func (r *rebalancer) plan(_ *store.Snapshot, ch store.Changes, now time.Time) (c loop.Changes, next time.Time) {
	r.follow(ch, now)
	if r.next.IsZero() || r.next.After(now) {
		return c, r.next
	}
	l := &look{snap: ch.Snapshot, now: now}
	for _, id := range slices.Sorted(maps.Keys(r.services)) {
		w := r.services[id]
		if svc, ok := l.snap.Services.Get(id); ok && !w.due.After(now) {
			w.due = l.at(svc, w)
		}
		next = loop.Earliest(next, w.due)
	}
	r.next = next
	return l.changes, next
}

// follow updates which services are watched.
func (r *rebalancer) follow(ch store.Changes, now time.Time) {
	keys := ch.Keys
	if ch.All {
		clear(r.services)
		for svc := range ch.Snapshot.Services.All() {
			keys = append(keys, store.KeyOf(svc))
		}
	}
	for _, k := range keys {
		if k.Kind != object.KindService {
			continue
		}
		svc, ok := ch.Snapshot.Services.Get(k.ID)
		if !ok || svc.PendingDelete || svc.Rebalance == 0 && svc.Spec.Labels[labelspec.Rebalance] != "true" {
			delete(r.services, k.ID)
			continue
		}
		if r.services[k.ID] == nil {
			r.services[k.ID] = new(watched)
		}
		w := r.services[k.ID]
		w.due = now.Add(soon) // the orchestrator acts on the change first
		r.next = loop.Earliest(r.next, w.due)
	}
}

// look is one decision on the services that are due.
type look struct {
	snap    *store.Snapshot
	now     time.Time
	survey  *scheduler.Survey
	changes loop.Changes
}

// at decides on one service, and returns when to look at it again.
func (l *look) at(svc *object.Service, w *watched) time.Time {
	if failed := lastFailure(l.snap, svc.ID); failed.After(w.failed) {
		w.failed = failed
	}
	asked, readyFor, halted := svc.Rebalance != 0, proof, l.now.Sub(w.failed) < respite
	if asked { // the user vouches for the nodes
		since := time.Unix(0, svc.Rebalance)
		readyFor, halted = 0, w.failed.After(since) || l.now.Sub(since) > patience
	}
	why, passes := Obstacle(l.snap, svc, l.now)
	switch {
	case !halted && passes && (asked || w.active):
		return l.now.Add(soon)
	case !halted && why == "" && l.move(svc, readyFor):
		w.active = true
		return l.now.Add(soon)
	case asked:
		done := svc.Clone().(*object.Service)
		done.Rebalance = 0
		l.changes.Update = append(l.changes.Update, done)
		return l.now.Add(soon) // the write may fail
	}
	w.active = false
	// Services that are due together share one survey. Add keeps the monotonic clock.
	return l.now.Add(l.now.Truncate(seldom).Add(seldom).Sub(l.now))
}

// move begins a move, and reports whether there was one.
func (l *look) move(svc *object.Service, readyFor time.Duration) bool {
	if l.survey == nil {
		l.survey = scheduler.NewSurvey(l.snap, l.now)
	}
	moves := l.survey.Moves(svc, readyFor, 1)
	if len(moves) > 0 {
		l.changes.Also = append(l.changes.Also, func(tx *store.Tx) { Begin(tx, svc, moves[0], l.now) })
	}
	return len(moves) > 0
}
