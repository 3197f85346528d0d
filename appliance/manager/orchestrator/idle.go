package orchestrator

import (
	"math"
	"time"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
)

// idleSlots summarises the slots of a service that need no work, so that one changed task does
// not make us read the other 9,999.
//
// A slot is the place of one replica, with its current and earlier tasks. A [round] is one
// decision on a service.
//
// Some decisions depend on all slots: whether the service has enough replicas, or whether an
// update may replace one more task. They need only totals, however. A round therefore reads the
// tasks of a few slots, which we call awake, and takes the totals of the others from here.
//
// A slot becomes idle when a round leaves it unchanged ([idleSlots.put]). It wakes when one of
// its tasks or their nodes changes, when its timer expires, or when an update or a drain reaches
// it ([idleSlots.wake]). A change of the service itself discards the whole summary.
//
// The summary is only a cache: a round must decide the same with it as on all slots, and the
// manager's incremental_test.go checks that. In a rolling update of 10,000 replicas, a round
// takes 25 µs with the summary and 12 ms without it (BenchmarkRound).
//
// Invariant: between rounds, each slot that has a task is in slots, in revisit, or on the
// orchestrator's [loop.Agenda], the list of changed slots that wait for a round.
type idleSlots struct {
	// svc is the version of the service for which the summary was made. It is nil if the
	// service was deleted and only its tasks are left.
	svc *object.Service

	// slots holds what each idle slot contributes to total and to the queues, so that the
	// contribution can be taken back when the slot wakes.
	slots map[store.SlotKey]idleSlot

	// total is what a round adds to its own counts of the awake slots.
	//
	// Invariant: total is the sum of the counts in slots.
	total slotCounts

	// revisit lists the slots that the last round acted on. Its write may fail, and then no
	// change in the store would wake them. So the next round always includes them.
	//
	// Invariant: no slot is in both revisit and slots.
	revisit []store.SlotKey

	// timers holds the slots that wait for a point in time, such as the end of a restart delay
	// or of an update's monitor period. The priority is that time in Unix nanoseconds.
	//
	// Invariant: a slot is in timers if and only if its idleSlot.timer is not 0.
	timers slotQueue

	// toUpdate holds the slots with an outdated task that wait because of the update's
	// parallelism. Its order must be the one in which [replace.PlanUpdate] chooses slots: by
	// [replace.Slot.Turn], then by number.
	//
	// Invariant: a slot is in toUpdate if and only if its idleSlot.updatePriority is not 0.
	toUpdate slotQueue

	// toMove holds the slots whose task stays on a drained node until other slots have moved.
	// All have priority 0, so they move in the order of their numbers.
	//
	// Invariant: each slot in toMove is in slots.
	toMove slotQueue

	// takenUpTo is where [round.fillSlots] resumes its search for the lowest free slot number.
	// A job starts one slot after another, and would otherwise pass over all completed slots
	// each time: after 10,000 completions, a round would take 1.2 ms instead of 7 µs.
	//
	// Invariant: no idle slot with a number in [1, takenUpTo] is free, and a slot in that
	// range can become free only by waking. fillSlots lowers takenUpTo when that happens.
	takenUpTo int
}

// idleSlot is what [idleSlots] remembers of one slot.
type idleSlot struct {
	counts slotCounts
	// timer and updatePriority are the slot's priorities in timers and toUpdate, or 0.
	timer, updatePriority int64
}

// slotCounts is everything that a decision on one slot needs to know about the others. It
// describes either a single slot or the sum of several.
type slotCounts struct {
	// taken counts numbered slots that are not being removed. It is compared with the replicas.
	taken int
	// waiting counts tasks that wait for a node, and starting those that have a node but do not
	// run yet. They limit how many tasks are created: see [round.vacancies].
	waiting, starting int
	// moving counts slots that use up the parallelism of a drain: see [round.countMoves].
	moving int
	// active counts slots of a job that use up its MaxConcurrent, and earlier those that are
	// still stopping a task of an earlier run: see [round.replicatedJob].
	active, earlier int
	// update is the progress of a rolling update.
	update replace.Counts
}

// add adds o to c if sign is 1, and subtracts it if sign is -1.
func (c *slotCounts) add(o slotCounts, sign int) {
	c.taken += sign * o.taken
	c.waiting += sign * o.waiting
	c.starting += sign * o.starting
	c.moving += sign * o.moving
	c.active += sign * o.active
	c.earlier += sign * o.earlier
	c.update.Add(o.update, sign)
}

func newIdleSlots(svc *object.Service) *idleSlots {
	return &idleSlots{
		svc:      svc,
		slots:    map[store.SlotKey]idleSlot{},
		timers:   newSlotQueue(),
		toUpdate: newSlotQueue(),
		toMove:   newSlotQueue(),
	}
}

// wake prepares a round. The caller passes the slots that have changed in awake, and wake adds
// the others that need a decision now. Afterwards, no slot in awake is part of the summary.
func (idle *idleSlots) wake(awake loop.Slots, now time.Time) {
	for k := range awake {
		idle.remove(k)
	}
	for _, k := range idle.revisit {
		awake[k] = true
	}
	idle.revisit = nil

	wakeFirst := func(q slotQueue) {
		k := q.first().slot
		awake[k] = true
		idle.remove(k)
	}
	for idle.timers.len() > 0 && !idle.nextTimer().After(now) {
		wakeFirst(idle.timers)
	}
	// The totals no longer include the awake slots, so these limits may be too generous. That
	// is harmless: the round applies the exact limits, and surplus slots become idle again.
	for n := 0; idle.toUpdate.len() > 0 && n < idle.total.update.Room(idle.svc); n++ {
		wakeFirst(idle.toUpdate)
	}
	for n := 0; idle.toMove.len() > 0 && n < parallelMoves(idle.svc)-idle.total.moving; n++ {
		wakeFirst(idle.toMove)
	}
}

// nextTimer returns when the first timer expires, or the zero time if there is none.
func (idle *idleSlots) nextTimer() time.Time {
	if idle.timers.len() == 0 {
		return time.Time{}
	}
	return time.Unix(0, idle.timers.first().priority)
}

// remove takes a slot out of the summary, if it is there.
func (idle *idleSlots) remove(k store.SlotKey) {
	s, ok := idle.slots[k]
	if !ok {
		return
	}
	delete(idle.slots, k)
	idle.total.add(s.counts, -1)
	idle.timers.remove(k, s.timer)
	idle.toUpdate.remove(k, s.updatePriority)
	idle.toMove.remove(k, 0)
}

// put records an awake slot after its round. It becomes idle unless the round has acted on it.
func (idle *idleSlots) put(s *slot, now time.Time) {
	if s.revisit {
		idle.revisit = append(idle.revisit, s.SlotKey)
		return
	}
	entry := idleSlot{counts: s.counts}
	if idle.svc != nil {
		// The update's counts expire, for example at the end of the monitor period.
		counts, validUntil := replace.Count(idle.svc, s.update, now)
		entry.counts.update = counts
		s.dueAt(validUntil)
	}
	if !s.due.IsZero() {
		latest := time.Unix(0, math.MaxInt64) // UnixNano overflows after this
		entry.timer = loop.Earliest(s.due, latest).UnixNano()
		idle.timers.add(s.SlotKey, entry.timer)
	}
	if s.update.Dirty {
		entry.updatePriority = s.update.Turn()
		idle.toUpdate.add(s.SlotKey, entry.updatePriority)
	}
	if s.stays {
		idle.toMove.add(s.SlotKey, 0)
	}
	idle.slots[s.SlotKey] = entry
	idle.total.add(entry.counts, 1)
}
