package object

import (
	"cmp"
	"time"
)

// place is a task's position: its time, and the number of its predecessors.
type place struct {
	made  time.Time
	depth int
}

// OrderOfLineage returns a comparison of the given tasks, for which the earlier is less. It is 0 for
// unrelated tasks of the same time.
func OrderOfLineage(tasks []*Task) func(a, b *Task) int {
	byID, places := make(map[string]*Task, len(tasks)), make(map[*Task]place, len(tasks))
	for _, t := range tasks {
		byID[t.ID] = t
	}
	var find func(t *Task) place
	find = func(t *Task) place {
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
	return func(a, b *Task) int {
		p, q := find(a), find(b)
		return cmp.Or(p.made.Compare(q.made), cmp.Compare(p.depth, q.depth))
	}
}
