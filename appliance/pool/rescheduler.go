package pool

import (
	"context"
	"slices"
	"sync"
	"time"

	"skep/admin"
	"skep/admin/engine/poolapi"
	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
)

const (
	// lookPause is the time between two looks at the nodes of records without pending work. The
	// store does not say whether their containers run.
	lookPause = 5 * time.Second
	// stepPause is the time between two steps of a record, and retryPause that after one that failed.
	stepPause  = time.Second
	retryPause = 10 * time.Second
)

// agenda decides which records get a step. Each has one at a time, and a slow one delays no other.
type agenda struct {
	records []*object.PoolContainer
	// busy has the IDs of the records with a step, and resting the earliest time of their next.
	busy    map[string]bool
	resting map[string]time.Time
	// look is when all records get a step.
	look time.Time
}

// follow reads the records again if they have changed. It reports whether a change may give one of
// them work.
func (a *agenda) follow(ch store.Changes) bool {
	changed := func(kind object.Kind) bool {
		return ch.All || slices.ContainsFunc(ch.Keys, func(k store.Key) bool { return k.Kind == kind })
	}
	if !changed(object.KindPoolContainer) {
		return changed(object.KindNode)
	}
	a.records = slices.Collect(ch.Snapshot.PoolContainers.All())
	for id := range a.resting {
		if ch.Snapshot.Get(object.KindPoolContainer, id) == nil {
			delete(a.resting, id)
		}
	}
	return true
}

// take returns the records that get a step now, and when to ask again. That is zero without records.
func (a *agenda) take(state *store.Snapshot, now time.Time) (due []*poolapi.Record, next time.Time) {
	all := !a.look.After(now)
	if all {
		a.look = now.Add(lookPause)
	}
	for _, stored := range a.records {
		next = loop.Earliest(next, a.look)
		hasWork, until := pending((*poolapi.Record)(stored), state), a.resting[stored.ID]
		switch {
		case a.busy[stored.ID], !hasWork && !all:
		case !until.After(now):
			a.busy[stored.ID] = true
			due = append(due, poolapi.RecordOf(stored))
		case hasWork:
			next = loop.Earliest(next, until)
		}
	}
	return due, next
}

// outcome is the end of a step.
type outcome struct {
	id     string
	failed bool
}

func (a *agenda) finish(o outcome, now time.Time) {
	delete(a.busy, o.id)
	if a.resting[o.id] = now.Add(stepPause); o.failed {
		a.resting[o.id] = now.Add(retryPause)
	}
}

// outcomes passes the ends of steps to the loop, which takes all that have arrived at once.
type outcomes struct {
	mu      sync.Mutex
	list    []outcome     // guarded by mu
	arrived chan struct{} // of size 1
}

func (o *outcomes) add(one outcome) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.list = append(o.list, one)
	pace.Signal(o.arrived)
}

func (o *outcomes) take() []outcome {
	o.mu.Lock()
	defer o.mu.Unlock()
	list := o.list
	o.list = nil
	return list
}

// Reschedule is the leader's loop that replaces the containers of failed nodes. It returns when ctx ends.
func (p *Pool) Reschedule(ctx context.Context, s store.Proposer) error {
	var steps sync.WaitGroup
	defer steps.Wait()
	a := agenda{busy: map[string]bool{}, resting: map[string]time.Time{}}
	ended := &outcomes{arrived: make(chan struct{}, 1)}
	ctx = asRescheduler(ctx, admin.Operator)
	var after uint64
	var next time.Time
	for {
		// Read before the state: a step that ends later has written a newer record.
		finished := ended.take()
		ch, now := s.Since(after), time.Now()
		after = ch.Snapshot.Index
		for _, o := range finished {
			a.finish(o, now)
		}
		if a.follow(ch) || len(finished) > 0 || !next.After(now) {
			var due []*poolapi.Record
			due, next = a.take(ch.Snapshot, now)
			r := p.newRound(ctx, ch.Snapshot, due)
			for _, rec := range due {
				steps.Go(func() { ended.add(outcome{rec.ID, p.step(ctx, s, r, rec) != nil}) })
			}
		}
		if err := wait(ctx, ch.Changed, ended.arrived, next); err != nil {
			return err
		}
	}
}

// wait is [loop.Wait] for two channels.
func wait(ctx context.Context, changed, arrived <-chan struct{}, next time.Time) error {
	var due <-chan time.Time
	if !next.IsZero() {
		due = time.After(time.Until(next))
	}
	select {
	case <-ctx.Done():
	case <-changed:
	case <-arrived:
	case <-due:
	}
	return ctx.Err()
}
