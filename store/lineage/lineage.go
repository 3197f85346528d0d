// Package lineage orders the tasks of a slot by when they were made.
//
// Times of creation come from the clocks of leaders, which may differ or have been set back. So a
// task always counts as later than the one that it replaces.
package lineage

import (
	"cmp"
	"time"

	"skep/store/object"
)

// place is a task's position: its time, and the number of its predecessors.
type place struct {
	made  time.Time
	depth int
}

// Order returns a comparison of the given tasks, for which the earlier is less. It is 0 for
// unrelated tasks of the same time.
func Order(tasks []*object.Task) func(a, b *object.Task) int {
	byID, places := make(map[string]*object.Task, len(tasks)), make(map[*object.Task]place, len(tasks))
	for _, t := range tasks {
		byID[t.ID] = t
	}
	var find func(t *object.Task) place
	find = func(t *object.Task) place {
		p, known := places[t]
		if known {
			return p
		}
		p.made = t.CreatedAt
		places[t] = p // ends a cycle
		if before := byID[t.Replaces]; before != nil && t.Replaces != "" {
			q := find(before)
			if p.depth = q.depth + 1; q.made.After(p.made) {
				p.made = q.made
			}
			places[t] = p
		}
		return p
	}
	return func(a, b *object.Task) int {
		p, q := find(a), find(b)
		return cmp.Or(p.made.Compare(q.made), cmp.Compare(p.depth, q.depth))
	}
}
