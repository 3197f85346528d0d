package loop

import (
	"slices"
	"time"

	"skep/store"
)

// Unit decides on the changes for one unit of work, for example one service.
type Unit func(snap *store.Snapshot, id string, now time.Time) (c Changes, next time.Time)

// Each returns a Plan that calls unit, in the order of the IDs, for the units of work
// that find returns and for those whose next time has come.
func Each(find func(prev *store.Snapshot, ch store.Changes) []string, unit Unit) Plan {
	due := map[string]time.Time{}
	return func(prev *store.Snapshot, ch store.Changes, now time.Time) (Changes, time.Time) {
		ids := find(prev, ch)
		for id, at := range due {
			if !at.After(now) {
				ids = append(ids, id)
			}
		}
		slices.Sort(ids)
		var all Changes
		for _, id := range slices.Compact(ids) {
			c, next := unit(ch.Snapshot, id, now)
			c.cut()
			all.Add(c)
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
