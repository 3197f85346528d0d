package orchestrator

import (
	"math"
	"time"
	"unique"

	"github.com/tidwall/btree"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/updater"
	"skep/store"
	"skep/store/object"
)

// counts is all that the decision on some slots needs to know of the others.
type counts struct {
	taken             int // numbered slots that are not leaving
	waiting, starting int // tasks: see round.vacancies
	moving            int // slots: see round.count
	active, earlier   int // slots of a job: see round.replicatedJob
	update            updater.Counts
}

func (c *counts) add(o counts, n int) {
	c.taken += n * o.taken
	c.waiting += n * o.waiting
	c.starting += n * o.starting
	c.moving += n * o.moving
	c.active += n * o.active
	c.earlier += n * o.earlier
	c.update.Add(o.update, n)
}

// share is what is kept of a slot at rest. Most slots have the same.
type share struct {
	counts
	due, turn int64 // its ranks in the queues of rest; 0 if it is not there
}

// The turns of dirty slots in an update.
const (
	turnIdle = 1 + iota
	turnLive
)

// rest sums up the slots of a service that their last round left as they were. A slot rests
// until its tasks or their nodes change, it is due, or an update or a drain comes to it.
//
// Invariant: each slot with a task is in shares or in restless, or has changed since.
type rest struct {
	counts                   // the sum of shares
	svc      *object.Service // for which the shares hold; nil if it was deleted
	shares   map[store.SlotKey]unique.Handle[share]
	restless []store.SlotKey
	// due orders slots by Unix nanoseconds, and dirty by their turn. staying have no rank.
	due, dirty, staying *btree.BTreeG[queued]
	// full is the number up to which no slot is free, unless it is restless or has changed.
	full int
}

type queued struct {
	rank int64
	slot store.SlotKey
}

func (a queued) before(b queued) bool {
	return a.rank < b.rank || a.rank == b.rank && a.slot.Compare(b.slot) < 0
}

func newRest(svc *object.Service) *rest {
	return &rest{
		svc: svc, shares: map[store.SlotKey]unique.Handle[share]{},
		due: btree.NewBTreeG(queued.before), dirty: btree.NewBTreeG(queued.before), staying: btree.NewBTreeG(queued.before),
	}
}

// wake takes out the slots for a round: the changed ones, and further ones that it adds to them.
func (r *rest) wake(slots loop.Slots, now time.Time) {
	for k := range slots {
		r.remove(k)
	}
	for _, k := range r.restless {
		slots[k] = true
	}
	r.restless = nil
	wakeFirst := func(queue *btree.BTreeG[queued]) {
		first, _ := queue.Min()
		slots[first.slot] = true
		r.remove(first.slot)
	}
	for r.due.Len() > 0 && !r.next().After(now) {
		wakeFirst(r.due)
	}
	for n := 0; r.dirty.Len() > 0 && n < r.update.Room(r.svc); n++ {
		wakeFirst(r.dirty)
	}
	for n := 0; r.staying.Len() > 0 && n < parallelMoves(r.svc)-r.moving; n++ {
		wakeFirst(r.staying)
	}
}

// next returns when the first slot is due, or zero.
func (r *rest) next() time.Time {
	if first, ok := r.due.Min(); ok {
		return time.Unix(0, first.rank)
	}
	return time.Time{}
}

func (r *rest) remove(k store.SlotKey) {
	if h, ok := r.shares[k]; ok {
		s := h.Value()
		delete(r.shares, k)
		r.add(s.counts, -1)
		r.due.Delete(queued{s.due, k})
		r.dirty.Delete(queued{s.turn, k})
		r.staying.Delete(queued{slot: k})
	}
}

// put takes in a slot after its round.
func (r *rest) put(s *slot, now time.Time) {
	if s.restless {
		r.restless = append(r.restless, s.SlotKey)
		return
	}
	kept := share{counts: s.counts}
	if r.svc != nil {
		var until time.Time
		kept.update, until = updater.Count(r.svc, s.update, now)
		s.dueAt(until)
	}
	if !s.due.IsZero() {
		kept.due = loop.Earliest(s.due, time.Unix(0, math.MaxInt64)).UnixNano()
		r.due.Set(queued{kept.due, s.SlotKey})
	}
	if s.update.Dirty {
		if kept.turn = turnIdle; s.update.Live {
			kept.turn = turnLive
		}
		r.dirty.Set(queued{kept.turn, s.SlotKey})
	}
	if s.stays {
		r.staying.Set(queued{slot: s.SlotKey})
	}
	r.shares[s.SlotKey] = unique.Make(kept)
	r.add(kept.counts, 1)
}
