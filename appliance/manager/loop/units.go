package loop

import (
	"slices"
	"time"

	"skep/store"
)

// Unit decides on the changes for one unit of work, for example one service.
type Unit func(snap *store.Snapshot, id string, now time.Time) (c Changes, next time.Time)

// Each returns a Plan that calls unit, in the order of the IDs, for the units of work
// that find returns and for those whose next time has come. A decision beyond [UnitLimit] is written
// in several rounds, and unit is called again after the last.
func Each(find func(prev *store.Snapshot, ch store.Changes) []string, unit Unit) Plan {
	due := map[string]time.Time{}
	later := backlog{of: map[string]Changes{}}
	return func(prev *store.Snapshot, ch store.Changes, now time.Time) (Changes, time.Time) {
		later.follow(prev, ch)
		ids := find(prev, ch)
		for id, at := range due {
			if !at.After(now) {
				ids = append(ids, id)
			}
		}
		slices.Sort(ids)
		var all Changes
		for _, id := range slices.Compact(ids) {
			var next time.Time
			c, decided := later.of[id]
			if !decided {
				c, next = unit(ch.Snapshot, id, now)
			}
			all.Add(later.take(id, c))
			if !c.Empty() {
				next = now // the write may fail: decide again
			}
			if next.IsZero() {
				delete(due, id)
				continue
			}
			due[id] = next
		}
		var next time.Time
		for _, at := range due {
			next = Earliest(next, at)
		}
		return all, next
	}
}

// backlog has the changes that were decided and wait for their round. To decide them again in
// each round would take the square of their number.
type backlog struct {
	of map[string]Changes // by unit
	// prev is that of the last round. It stays the same if the write fails.
	prev *store.Snapshot
}

// follow drops all changes if a write may have failed, and else those of the units whose own
// object has changed.
func (b *backlog) follow(prev *store.Snapshot, ch store.Changes) {
	if prev == b.prev || ch.All {
		clear(b.of)
	}
	b.prev = prev
	for _, k := range ch.Keys {
		delete(b.of, k.ID)
	}
}

// take returns the part of a unit's changes for this round, and keeps the others.
func (b *backlog) take(id string, c Changes) Changes {
	first, others := c.split()
	if b.of[id] = others; others.Empty() {
		delete(b.of, id)
	}
	return first
}
